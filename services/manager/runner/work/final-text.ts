/** Answers the messages that a turn has handled, with its final text or a notice. */
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { PromptResult } from "../drivers/driver.ts";
import type { Preset } from "../../../../shared/agents/programs/presets/preset.ts";
import { sendAutomatic, sendNotice } from "../answers/replies.ts";
import type { Request } from "../store.ts";

export type TurnEnd = Extract<PromptResult, { ended: "normally" }>;

type Context = { readonly session: Session; readonly preset: Preset };
/** What the model sent with tools during the turn. See `Turn`. */
type Sent = {
  readonly answer: { readonly content: unknown; readonly at: number } | undefined;
  readonly hasAskedPeer: boolean;
};

/** Sends the requester what it has not been told yet, or a notice if it would otherwise hear nothing. */
export async function answerRequest(
  { session, preset }: Context,
  { answer, hasAskedPeer }: Sent,
  request: Request,
  { text, writtenAt = Infinity, stoppedEarly }: TurnEnd,
): Promise<void> {
  // A message that was sent with a tool may only have said that the work has started.
  const isNew = answer === undefined || (writtenAt > answer.at && text !== answer.content);
  const note = stoppedEarly === undefined ? "" : `[The agent stopped early: ${stoppedEarly}]`;
  const body = `${isNew ? text : ""}\n${note}`.trim();
  if (body !== "") return sendAutomatic(session, request, body);
  if (answer !== undefined || hasAskedPeer) return;
  const notice =
    preset.driver === "terminal"
      ? "was given your message, and has gone quiet without answering"
      : "ended its turn without an answer";
  return sendNotice(session, request, `${notice}; see cotal logs ${session.me.name}`);
}

/** Answers a person's message that joined the turn while it ran. */
export function answerSteered({ session }: Context, request: Request, { text }: TurnEnd): Promise<void> {
  if (text !== "") return sendAutomatic(session, request, text);
  return sendNotice(session, request, `read your message, but gave no final text; see cotal logs ${session.me.name}`);
}
