/** An SDK session that plays a model agent. */
import type { ConversationEntry, RoundRef, Step } from "../../../shared/requests/contract/conversations.ts";
import { requestIdOf } from "../../../shared/requests/contract/requests.ts";
import type { RequestWork } from "../../../shared/requests/client/work.ts";
import type { InboxItem, Session } from "../../../shared/sdk/index.ts";
import { take } from "../../support/spaces/sessions.ts";

export const input = (text: string): Step[] => [{ kind: "input", text }];

export function append(session: Session, ref: RoundRef, index: number, steps: string | Step[], position = 0) {
  const args = { op: "append", ref, position, index, steps: typeof steps === "string" ? input(steps) : steps };
  return session.call("delivery", "conversation", args);
}

export async function readEntries(session: Session, ref: RoundRef): Promise<ConversationEntry[]> {
  const entries: ConversationEntry[] = [];
  let cursor: number | undefined;
  do {
    const { data: page } = await session.call("delivery", "conversation", {
      op: "read",
      ref,
      ...(cursor && { cursor }),
    });
    entries.push(...page.entries);
    ({ cursor } = page);
  } while (cursor !== undefined);
  return entries.toSorted((a, b) => a.position - b.position || a.index - b.index);
}

export const readTexts = async (session: Session, ref: RoundRef): Promise<string[]> =>
  (await readEntries(session, ref)).map(({ steps }) => steps[0].text);

/** Takes the next request, acknowledges its message, and begins it as resumable. */
export async function beginNext(session: Session) {
  for (;;) {
    const [item] = await take(session, 1);
    if (requestIdOf(item.id) !== undefined) return begin(session, item);
  }
}

/** Begins a request from a copy of its message, as after a restart. */
export async function begin(session: Session, { id, from }: Pick<InboxItem, "id" | "from">) {
  const message = { id, from };
  const work: RequestWork = await session.requests.begin({ ...message, isResumable: true });
  const ref = { request: { sender: message.from.id, messageId: message.id } };
  const answer = async (fields: object = {}): Promise<void> => {
    const parts = [
      { kind: "text", text: "done" },
      { kind: "ai.cotal.reply", state: "answered", conversationLost: false, ...fields },
    ];
    await session.dm(message.from.id, parts, { replyTo: message.id });
    work.end();
  };
  return { message, work, ref, answer };
}
