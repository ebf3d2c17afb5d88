/**
 * Makes the end of a child an input for its parent.
 *
 * A reply normally arrives in the inbox. But a child can end without one, as when it expires, so each child's state is
 * followed too. Both ways give a reply the same key, so the model reads it once.
 */
import { retry } from "../../../../shared/core/async/retry.ts";
import { isCode } from "../../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../../shared/core/contract/errors.ts";
import type { InboxItem } from "../../../../shared/messaging/client/inbox/item.ts";
import { peerLabel } from "../../../../shared/messaging/client/publish/peer-label.ts";
import { notAcceptedError } from "../../../../shared/messaging/contract/accept-from.ts";
import type { SentRequest } from "../../../../shared/requests/client/types.ts";
import type { RequestStatus } from "../../../../shared/requests/contract/status.ts";
import { ReplyPart } from "../../../../shared/requests/contract/requests.ts";
import { hasThreads } from "../../../../shared/agents/files/persona.ts";
import { messageKey } from "../inbox/message-key.ts";
import { isRequest } from "../work/waiting.ts";
import { delegatedReplyHeading } from "../prompts/prompts.ts";
import { UNMARKED_REPLY_MS, answeredId, isUnmarked } from "../work/replies.ts";
import type { Child, Input, Parent } from "../store.ts";
import type { TurnContext } from "../turns/context.ts";

type ReplyFields = Pick<Input, "kind" | "heading" | "request" | "thread" | "replyFor">;

const replyFields = (parent: Parent, child: Child): ReplyFields => ({
  kind: "reply",
  heading: delegatedReplyHeading(parent.from),
  request: parent.request,
  thread: parent.thread,
  replyFor: { parent: parent.key, child: child.id },
});

/** If the message replies to a child of an open parent, returns the fields of its input. */
export function matchChild({ parents, launch }: TurnContext, item: InboxItem): ReplyFields | undefined {
  if (item.kind === "ask") return undefined;
  const isSendersQuestion = ({ to, at, isMessage, isAwaited, reply }: Child): boolean =>
    isMessage &&
    isAwaited &&
    !reply &&
    "agent" in to &&
    to.agent === item.from.id &&
    Date.now() - at < UNMARKED_REPLY_MS;
  // A message without `replyTo` does not show which thread it is for.
  const isUnmarkedReply = isUnmarked(item) && !hasThreads(launch.persona);
  const found = parents.findChild(isUnmarkedReply ? isSendersQuestion : ({ id }) => id === answeredId(item));
  if (found === undefined) return undefined;
  const needsInput = item.parts.some((part) => ReplyPart.safeParse(part).data?.state === "needs-input");
  found.child.reply ??= { id: item.id, from: item.from.id, needsInput };
  // The delivery service does not take such a message for the answer, and would keep the request open.
  if (isUnmarkedReply) void parents.cancel(found.child);
  return replyFields(found.parent, found.child);
}

/** Waits until the child ends, its parent is closed or the runner stops. `sent` saves a read if it has just been sent. */
export async function followChild(
  context: TurnContext,
  parent: Parent,
  child: Child,
  sent?: SentRequest,
): Promise<void> {
  const { session, parents, timings } = context;
  if (!isRequest(child)) return;
  const stopping = AbortSignal.any([context.stopping, parents.closingOf(parent)]);
  const retryIf = (thrown: unknown): boolean => child.isAwaited && !isCode(thrown, ErrorCode.NotFound);
  let status: RequestStatus;
  try {
    const policy = { retryIf, delay: timings.retryMs, signal: stopping };
    status = await retry(policy, () => (sent ?? session.requests.get(child.id)).result({ signal: stopping }));
  } catch {
    if (!stopping.aborted) addNotice(context, parent, child, "failed", "Its result is no longer stored.");
    return;
  }
  noteReply(child, status);
  addEnd(context, parent, child, status);
}

export function noteReply(child: Child, { replyId, agent, state }: RequestStatus): void {
  if (replyId !== undefined && agent !== undefined)
    child.reply ??= { id: replyId, from: agent, needsInput: state === "needs-input" };
}

function addEnd(context: TurnContext, parent: Parent, child: Child, status: RequestStatus): void {
  const { session, accepts } = context;
  const { state, agent, replyId, text, value, files } = status;
  if (agent === undefined || replyId === undefined)
    return addNotice(context, parent, child, state, `No answer: the request ended as ${state}. ${text}`.trim());
  if (!accepts(agent))
    return addNotice(context, parent, child, "failed", notAcceptedError(session.me.name, agent).message);

  const name = peerLabel({ id: agent }, session.me.principal.owner);
  const header = { kind: "dm", from: agent, name, id: replyId, replyTo: child.id, state };
  const attached = [...(value === undefined ? [] : [{ kind: "data", data: value }]), ...files];
  const body = [text, ...attached.map((part) => JSON.stringify(part))].filter(Boolean).join("\n");
  addUnlessQueued(context, child, {
    key: messageKey("dm", agent, replyId),
    from: agent,
    message: { ...header, text: body },
    ...(files.length > 0 && { files }),
    ...replyFields(parent, child),
  });
}

/** The key of the input that says why a child has no reply. */
export const noticeKey = (child: Child): string => `end of ${child.id}`;

/** Tells the model that it waits for the child no longer. */
export function addNotice(context: TurnContext, parent: Parent, child: Child, state: string, text: string): void {
  const from = context.session.me.id;
  const message = { kind: "notice", from, name: "Cotal", asked: child.to, replyTo: child.id, state, text };
  addUnlessQueued(context, child, { key: noticeKey(child), from, message, ...replyFields(parent, child) });
}

function addUnlessQueued({ queue }: TurnContext, child: Child, input: Input): void {
  if (child.isAwaited && !queue.all().some(({ replyFor }) => replyFor?.child === child.id)) queue.add(input);
}
