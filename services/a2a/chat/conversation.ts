/** Finds the task that a chat client's call repeats, or starts one in the thread that the call continues. */
import { Message, Role } from "@a2a-js/sdk";
import type { ChatAnswer, ChatArgs } from "../../../shared/a2a/contract/chat.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { type CallContext, withRetries } from "../tasks/context.ts";
import { admitMessage } from "../tasks/operations.ts";
import { type Snapshot, isInProgress } from "../tasks/progress.ts";
import { acceptMessage, messageKeyOf, shortDigest } from "../tasks/send.ts";
import { findSnapshot } from "../tasks/tasks.ts";
import { type ChatMessage, type ChatRequest, partsOf } from "./request.ts";

export type ChatLinks = (args: ChatArgs) => Promise<ChatAnswer>;

export type Attempt = {
  /** The client's idempotency key, or else the proxy's id for the call. Without either, it is random. */
  readonly id: string;
  /** Set if the client says that it has sent this call before, but has no key for it. */
  readonly isRetry: boolean;
};

/** `finish` must have returned before the client has its whole answer. */
export type Exchange = { readonly snapshot: Snapshot; readonly finish: (answer: string) => Promise<void> };

/** A retry whose first try never arrived must not get the answer to the same words of an hour ago. */
const RETRY_WINDOW_MS = 180_000;

export async function beginExchange(
  context: CallContext,
  links: ChatLinks,
  { messages, user }: ChatRequest,
  attempt: Attempt,
): Promise<Exchange> {
  const { me } = context.session;
  const link: ChatLinks = (args) => withRetries(() => links(args));
  // Front ends trim what they store.
  const digests = messages.map(({ text, ...rest }) => shortDigest({ ...rest, text: text.trim() }));
  const nameOf = (of: readonly string[]): string =>
    shortDigest([me.id, me.uid ?? "", context.publication.name, user, of]);
  const conversation = nameOf(digests);
  admitMessage(context);

  const send = async (messageId: string): Promise<Snapshot> => {
    const known = messages.findLastIndex(({ role }) => role === "assistant") + 1;
    const earlier = known === 0 ? {} : { earlier: nameOf(digests.slice(0, known)) };
    const { contextId } = await link({ op: "begin", conversation, messageId, ...earlier });
    const parts = partsOf(contextId === undefined ? messages.slice(0, known) : [], messages.slice(known));
    const message = { ...Message.fromJSON({ messageId, contextId }), role: Role.ROLE_USER, parts };
    return acceptMessage(context, message, { willFollow: true });
  };

  // With the conversation in it, a key that is used again for other messages never returns the old answer.
  const own = `${conversation}-${shortDigest(attempt.id)}`;
  const { messageId: latest = own } = attempt.isRetry ? await link({ op: "latest", conversation }) : {};
  const found = await findSnapshot(context, messageKeyOf(context, latest));
  const isStale = latest !== own && found !== undefined && !isRecent(found);
  const messageId = isStale ? own : latest;
  const snapshot = found === undefined || isStale ? await send(messageId) : found;
  if (snapshot.task.erasedAt !== undefined) throw badRequest("this call's request has been erased");

  const finish = async (answer: string): Promise<void> => {
    const reply: ChatMessage = { role: "assistant", text: answer.toWellFormed().trim(), files: [] };
    const answered = nameOf([...digests, shortDigest(reply)]);
    await link({ op: "end", conversation: answered, messageId, contextId: snapshot.task.contextId });
  };
  return { snapshot, finish };
}

const isRecent = ({ progress }: Snapshot): boolean =>
  isInProgress(progress.state) || Date.now() - progress.at < RETRY_WINDOW_MS;
