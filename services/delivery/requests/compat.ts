/** What the delivery service does for the runners and rows of earlier releases. */
import type { CotalMessage } from "../../../shared/messaging/contract/message.ts";
import { AUTOMATIC_PART, textOfParts } from "../../../shared/messaging/contract/parts.ts";
import type { RequestRow, ThreadRow } from "../../../shared/requests/rows.ts";

/** Each follows the agent's name. */
const NOTICES = [
  "did not handle your message: ",
  "ended its turn without an answer; ",
  "was given your message, and has gone quiet without answering; ",
  "read your message, but gave no final text; ",
];
const EARLY_STOP = "[The agent stopped early: ";

/**
 * The replies of a runner that has run since version 0.6.0 or earlier have no state, so only their text tells a refusal from an
 * answer. These texts are released, and cannot change.
 */
export function isOldRunnersFailure({ from, parts }: CotalMessage): boolean {
  if (!parts.some(({ kind }) => kind === AUTOMATIC_PART)) return false;
  const text = textOfParts(parts);
  const lastLine = text.slice(text.lastIndexOf("\n") + 1);
  return lastLine.startsWith(EARLY_STOP) || NOTICES.some((notice) => text.startsWith(`${from.name} ${notice}`));
}

/** A row of version 0.7.0 does not name its conversation. */
export const conversationOfOldRow = (request: RequestRow, thread: ThreadRow): string =>
  request.thread === undefined ? request.messageId : thread.conversation;
