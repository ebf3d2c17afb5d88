/** The tasks of an agent or a role. Each message is a request, and each context a thread. */
import type { Message } from "@a2a-js/sdk";
import { ContentTypeNotSupportedError } from "@a2a-js/sdk/errors";
import { A2A_PARENT_KEY } from "../../../shared/agents/contract/a2a-parent.ts";
import { type Json, canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import type { FileToSend } from "../../../shared/messaging/client/requests/types.ts";
import { A2A_MESSAGE_PART, type A2aTask } from "../../../shared/messaging/contract/a2a-tasks.ts";
import { type Part, text } from "../../../shared/messaging/contract/parts.ts";
import type { RequestStatus } from "../../../shared/messaging/contract/request-status.ts";
import type { RequestState, RequestTarget } from "../../../shared/messaging/contract/requests.ts";
import type { CallContext } from "./context.ts";
import { childRefusal, parentOf } from "./parent.ts";
import type { Progress, State } from "./progress.ts";

const STATES: Readonly<Record<RequestState, State>> = {
  waiting: "submitted",
  working: "working",
  "needs-input": "needs-input",
  answered: "completed",
  failed: "failed",
  expired: "failed",
  cancelled: "cancelled",
};

/** Returns the request's id. A repeat with the same `key` sends nothing. */
export async function sendRequest(
  { session, publication }: CallContext,
  to: RequestTarget,
  message: Message,
  key: string,
): Promise<string> {
  const { contextId, referenceTaskIds } = message;
  // Whoever knows the parent can add children to it, so the recipient must not get it.
  const { [A2A_PARENT_KEY]: _parent, ...metadata } = message.metadata ?? {};
  const parts: Part[] = [];
  const files: FileToSend[] = [];
  for (const { content, filename, mediaType } of message.parts) {
    if (content?.$case === "text") parts.push(text(content.value));
    else if (content?.$case === "data") parts.push({ kind: "data", data: content.value as Json });
    else if (content?.$case === "raw")
      files.push({ name: filename || "file", mediaType: mediaType || undefined, content: content.value });
    else throw new ContentTypeNotSupportedError("this server fetches no URLs; send the file's bytes");
  }
  if (Object.keys(metadata).length + referenceTaskIds.length > 0)
    parts.push({ kind: A2A_MESSAGE_PART, metadata, referenceTaskIds });
  const thread = `a2a/${canonicalDigest([publication.name, contextId])}`;
  const parent = parentOf(message);
  try {
    return (await session.request(to, parts, { thread, files, parent, idempotencyKey: `a2a/${key}` })).id;
  } catch (thrown) {
    throw parent === undefined ? thrown : childRefusal(thrown);
  }
}

export function progressOfRequest(task: A2aTask, status: RequestStatus): Progress {
  const { state, value, files, conversationLost, endedAt: at = task.lastMessageAt } = status;
  if (state === "expired") return { state: "failed", at, text: "No agent answered in time." };
  return { state: STATES[state], at, text: status.text, value, files, conversationLost };
}
