/**
 * Keeps the requests of a thread in order.
 *
 * Invariants
 * 1. A request is sent only after the one before it has ended. The order thus holds for every kind of recipient and across
 *    redeliveries, and it is known which holder of a role has the conversation.
 * 2. A full thread refuses a request before it is stored. A stored one always gets its place, so requests that arrive
 *    together can exceed the limit.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { type Row, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { canonicalJson } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { CALLER_LIMIT } from "../../../shared/requests/contract/caller-limits.ts";
import { REQUEST_ID, REQUEST_LIMITS } from "../../../shared/requests/contract/requests.ts";
import {
  type RequestRow,
  THREAD_TTL_SECONDS,
  ThreadRow,
  requestKey,
  threadKey,
} from "../../../shared/requests/rows.ts";
import { apply } from "./apply.ts";
import { MAX_WRITE_ATTEMPTS, type RequestContext, readRequest } from "./context.ts";
import { sendRequest } from "./send.ts";
import { settle } from "./settle.ts";
import { isAnswered, isDelivered, lastOpenPhaseOf } from "./state.ts";

const { openPerThread } = REQUEST_LIMITS;

/** Call before a new request is stored. */
export async function assertThreadHasRoom(context: RequestContext, draft: RequestRow): Promise<void> {
  const thread = (await bucketOf(context, "records").read(threadKey(draft), ThreadRow))?.value;
  if (thread?.sender.uid !== draft.sender.uid || thread.queue.length < openPerThread) return;
  if ((await withoutEnded(context, thread)).length < openPerThread) return;
  throw new CotalError(ErrorCode.FailedPrecondition, `the thread already has ${openPerThread} open requests`, {
    outcome: Outcome.NotExecuted,
    next: "send it again when one of them has ended",
    details: [{ kind: CALLER_LIMIT }],
  });
}

/** Takes every step that is due for a request and its thread. Any process may call it at any time. */
export async function advance(context: RequestContext, stored: RequestRow): Promise<RequestRow> {
  const request = await settle(context, stored);
  if (request.thread === undefined && request.end === undefined) return sendRequest(context, request);
  if (request.end === undefined && request.unsent === undefined) return request;
  if (request.end !== undefined) {
    await sendNext(context, request);
    return request;
  }

  const thread = await (request.isThreadInherited === true
    ? joinIfIdle(context, request)
    : joinThread(context, request));
  if (thread === undefined) return leaveInheritedThread(context, request);
  await sendNext(context, request, thread);
  return request;
}

async function joinIfIdle(context: RequestContext, request: RequestRow): Promise<Row<ThreadRow> | undefined> {
  const thread = await joinThread(context, request, 1);
  if (thread !== undefined) return thread;
  // The request that is in the thread may have ended.
  await sendNext(context, request);
  return joinThread(context, request, 1);
}

/** The sender has not asked for an order, so instead of waiting, the request gets a conversation of its own. */
async function leaveInheritedThread(context: RequestContext, request: RequestRow): Promise<RequestRow> {
  const { row } = await apply(context, request, { kind: "left-thread" });
  return row.thread === undefined ? sendRequest(context, row) : row;
}

/** Returns undefined if the thread already has `maxOpen` requests. */
function joinThread(
  context: RequestContext,
  request: RequestRow,
  maxOpen = Infinity,
): Promise<Row<ThreadRow> | undefined> {
  const [records, key] = [bucketOf(context, "records"), threadKey(request)];
  return retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
    const stored = await records.read(key, ThreadRow);
    const thread = stored?.value.sender.uid === request.sender.uid ? stored.value : await newThread(context, request);
    if (stored?.value === thread && thread.queue.includes(request.id)) return stored;
    const queue =
      thread.queue.length < Math.min(maxOpen, openPerThread) ? thread.queue : await withoutEnded(context, thread);
    if (queue.length >= maxOpen) return undefined;
    const joined = { ...thread, queue: [...queue, request.id] };
    const revision = await records.put(key, joined, { ifRevision: stored?.revision, ttlSeconds: THREAD_TTL_SECONDS });
    return { value: joined, revision };
  });
}

/** Requests that end while they wait stay in the queue until they are first. The first stays, because `sendNext` reads its end. */
async function withoutEnded(context: RequestContext, { sender, queue }: ThreadRow): Promise<string[]> {
  if (queue.length === 1) return queue;
  await context.open.catchUp();
  const open: string[] = [];
  for (const [index, id] of queue.entries()) {
    const isKnownOpen = index === 0 || context.open.byKey.has(requestKey(sender, id));
    if (isKnownOpen || (await readRequest(context, sender, id))?.value.end === undefined) open.push(id);
  }
  return open;
}

/** A thread that is named after a request continues that request. */
async function newThread(
  context: RequestContext,
  { sender, to, messageId, thread = "", isThreadInherited }: RequestRow,
): Promise<ThreadRow> {
  // An agent that is first asked as a role's holder, and then by name, continues the same conversation.
  if (isThreadInherited === true) return { v: 1, sender, conversation: thread, queue: [] };
  const first = REQUEST_ID.test(thread) ? (await readRequest(context, sender, thread))?.value : undefined;
  const isOwn = first?.sender.uid === sender.uid && first.erasedAt === undefined;
  const continues = isOwn && first.thread === undefined && canonicalJson(first.to) === canonicalJson(to);
  if (!continues) return { v: 1, sender, conversation: messageId, queue: [] };
  await apply(context, first, { kind: "followed-up" });
  return { v: 1, sender, conversation: first.messageId, queue: [first.id] };
}

/**
 * Removes the ended requests from the front of `member`'s thread, and sends the first open one. `member` has just been
 * settled. `known` is its thread, if that has just been read or written.
 */
async function sendNext(context: RequestContext, member: RequestRow, known?: Row<ThreadRow>): Promise<void> {
  // The follow-ups of a request without a thread have its id as their thread.
  const [records, key] = [bucketOf(context, "records"), threadKey({ ...member, thread: member.thread ?? member.id })];
  for (let thread = known ?? (await records.read(key, ThreadRow)); ; thread = await records.read(key, ThreadRow)) {
    const [firstId, ...queue] = thread?.value.queue ?? [];
    if (thread === undefined || firstId === undefined) return;
    const isMember = firstId === member.id && member.sender.uid === thread.value.sender.uid;
    const isCurrent = isMember && (member.end !== undefined || thread === known);
    const settled = isCurrent ? member : await readSettled(context, thread.value, firstId);
    const first = settled && (await sendRequest(context, settled, thread.value));
    if (first !== undefined && first.end === undefined && !isDelivered(first)) return;
    const shortened = { ...thread.value, ...(first && conversationAfter(first, thread.value)), queue };
    const written = await records.tryPut(key, shortened, {
      ifRevision: thread.revision,
      ttlSeconds: THREAD_TTL_SECONDS,
    });
    // After a conflict, the next round reads the thread again.
    if (written !== undefined && queue.length === 0) return;
  }
}

async function readSettled(
  context: RequestContext,
  { sender }: ThreadRow,
  id: string,
): Promise<RequestRow | undefined> {
  const stored = await readRequest(context, sender, id);
  // A later actor of the sender's name can have used the id for a request of another thread.
  return stored?.value.sender.uid === sender.uid ? settle(context, stored.value) : undefined;
}

function conversationAfter(request: RequestRow, thread: ThreadRow): Partial<ThreadRow> {
  const { end, agent, agentUid, startedAt, conversation } = request;
  if (isAnswered(request)) {
    const answeredIn = conversation ?? request.messageId;
    return {
      agent,
      agentUid,
      isAgentAbsent: false,
      isAgentPlainClient: startedAt === undefined || undefined,
      isAgentResumable: request.isResumable,
      conversationId: end?.conversationId,
      isConversationErased: answeredIn !== thread.conversation || undefined,
    };
  }
  const wasIgnored = end?.state === "expired" && ["routed", "delivered"].includes(lastOpenPhaseOf(request));
  return wasIgnored ? { isAgentAbsent: true } : {};
}
