/**
 * Sends a failed, expired or cancelled request again, as a new request of the same sender.
 *
 * Invariants
 * 1. The original keeps its end, so everyone still gets the same result for it.
 * 2. The retry's id is derived from the original, and its row is only ever created. So a request has at most one retry,
 *    however many calls are made and wherever one of them stops.
 * 3. The original names its retry before that exists, so no retry runs that the sender cannot find. Repeating a call
 *    that stopped in between creates it.
 */
import { randomBytes } from "node:crypto";
import { unlessConflict } from "../../../../shared/core/broker/storage/write.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../../shared/core/contract/principals.ts";
import { isRunActor } from "../../../../shared/identity/rows/runs.ts";
import type { Retried } from "../../../../shared/requests/contract/admin.ts";
import { filesIn } from "../../../../shared/requests/contract/status.ts";
import { REQUEST_LIMITS, isOpenState, requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import { type RequestRow, retryIdFor } from "../../../../shared/requests/rows.ts";
import { FileStore } from "../../file-store/store.ts";
import { apply } from "../apply.ts";
import { type RequestContext, readRequest, writeRequest } from "../context.ts";
import { currentLifecycle, exists } from "../lifecycles.ts";
import { settle } from "../settle.ts";
import { advance } from "../threads.ts";
import { type Content, entryOf, readContent } from "./entry.ts";
import { stateOf } from "../state.ts";
import { findRequest } from "./find.ts";
import { withSpan } from "../tracing.ts";

const SEND_AGAIN = "ask its sender to send it again";

export async function retryRequest(context: RequestContext, stored: RequestRow, timeoutMs?: number): Promise<Retried> {
  const original = await settle(context, stored);
  const isNew = !(await hasRetry(context, original)) && (await createRetry(context, original, timeoutMs));
  const retry = await advance(context, await findRequest(context, retryIdFor(original)));
  return { request: await entryOf(context, retry), isNew };
}

/** Returns false if another call has created it. */
async function createRetry(context: RequestContext, original: RequestRow, timeoutMs?: number): Promise<boolean> {
  const content = await readContent(context, original);
  const refusal = await findRefusal(context, original, content);
  if (refusal !== undefined || content === undefined) throw refusal ?? contentGone(original);
  const retry = withSpan(await retryOf(context, original, content, timeoutMs));
  const { row } = await apply(context, original, { kind: "retried", id: retry.id });
  if (row.erasedAt !== undefined) throw erased(original);
  return (await unlessConflict(writeRequest(context, retry, undefined).then(() => true))) ?? false;
}

async function retryOf(
  context: RequestContext,
  original: RequestRow,
  content: Content,
  timeoutMs = original.expiresAt - original.createdAt,
): Promise<RequestRow> {
  const { sender, requester, to, thread, schema, jsonSchema, digest, traceparent, tracestate } = original;
  const [id, createdAt] = [retryIdFor(original), Date.now()];
  return {
    v: 1,
    id,
    messageId: `${id}-${randomBytes(8).toString("hex")}`,
    sender,
    requester: requester?.id === dotForm(sender) ? { ...requester, thread: thread ?? id } : requester,
    to,
    // The operator may have replaced the agent in order to repair it.
    recipientUid: "agent" in to ? await currentLifecycle(context, to.agent) : undefined,
    thread,
    schema,
    jsonSchema,
    digest,
    createdAt,
    expiresAt: createdAt + timeoutMs,
    after: await context.recentSequences(),
    unsent: content,
    keepsContent: original.keepsContent,
    files: filesIn(content.parts).map((file) => file.digest),
    // It stays in the original's trace.
    traceparent: traceparent ?? original.span,
    tracestate,
    publication: original.publication,
    retryOf: original.id,
  };
}

/** Returns undefined if a retry would send the request. */
export async function whyNoRetry(
  context: RequestContext,
  request: RequestRow,
  content: Content | undefined,
): Promise<string | undefined> {
  if (await hasRetry(context, request)) return `${request.id} has already been sent again`;
  return (await findRefusal(context, request, content))?.message;
}

const hasRetry = async (context: RequestContext, original: RequestRow): Promise<boolean> =>
  (await readRequest(context, original.sender, retryIdFor(original))) !== undefined;

async function findRefusal(
  context: RequestContext,
  request: RequestRow,
  content: Content | undefined,
): Promise<CotalError | undefined> {
  const { id, sender, to, ancestors = [], end } = request;
  const state = stateOf(request);
  const refuse = (reason: string, next: string): CotalError => refusalOf(request, reason, next);
  if (request.erasedAt !== undefined) return erased(request);
  if (isOpenState(state)) return refuse(`it is still ${state}`, `cancel it first with cotal task cancel ${id}`);
  if (state === "answered" || state === "needs-input")
    return refuse(`it has ended as ${state}`, "only a failed, expired or cancelled request can be retried");
  const rootId = requestIdOf(ancestors[0]?.messageId);
  if (rootId !== undefined)
    return refuse("it was made for another request, whose agent no longer waits for it", `retry ${rootId} instead`);
  if (isRunActor(sender.actor))
    return refuse("a workflow run sent it, and no longer waits for it", "fork the run with cotal run fork");
  if (!(await exists(context, dotForm(sender), sender.uid)))
    return refuse(`its sender ${dotForm(sender)} has been revoked`, "send a new request as another actor");
  if ("agent" in to && !(await exists(context, to.agent)))
    return refuse(`the agent ${to.agent} no longer exists`, "start an agent of that name first");
  // After this, the row of an earlier retry may be gone.
  const isTooOld = Date.now() > (end?.at ?? 0) + REQUEST_LIMITS.resultRetentionMs;
  if (content === undefined || isTooOld) return contentGone(request);
  const files = new FileStore(context.store, context.space);
  for (const { name, digest } of filesIn(content.parts)) {
    if (!(await hasFile(files, digest, request))) return refuse(`its file ${name} is no longer stored`, SEND_AGAIN);
  }
  return undefined;
}

async function hasFile(files: FileStore, digest: string, { sender }: RequestRow): Promise<boolean> {
  for await (const { file } of files.find(digest)) if (file.from === dotForm(sender)) return true;
  return false;
}

const refusalOf = ({ id }: RequestRow, reason: string, next: string): CotalError =>
  notExecuted(ErrorCode.FailedPrecondition, `cannot retry ${id}: ${reason}`, next);

const erased = (request: RequestRow): CotalError => refusalOf(request, "it has been erased", SEND_AGAIN);

const contentGone = (request: RequestRow): CotalError =>
  refusalOf(request, "its content is no longer stored", SEND_AGAIN);
