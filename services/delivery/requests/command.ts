/** The `request` command. A caller learns nothing about a request that it has neither sent nor received. */
import { randomBytes } from "node:crypto";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";
import { type Part, checkParts } from "../../../shared/messaging/contract/parts.ts";
import { filesIn, isControlPart } from "../../../shared/messaging/contract/request-status.ts";
import {
  REQUEST_LIMITS,
  type RequestArgs,
  type RequestCommandAnswer,
  type RequestCommandArgs,
  type RequestRef,
  type RequestReport,
  type SendRequestArgs,
  checkRequestSize,
} from "../../../shared/messaging/contract/requests.ts";
import { type RequestRow, requestIdFor } from "../../../shared/messaging/server/request-rows.ts";
import { handleA2aTask } from "./a2a-tasks.ts";
import {
  MAX_WRITE_ATTEMPTS,
  type RequestContext,
  annotateRequest,
  changeRequest,
  readRequest,
  readRequestByRef,
  writeRequest,
} from "./context.ts";
import { currentLifecycle } from "./lifecycles.ts";
import { moveRequest } from "./move.ts";
import { mayAnswer, readReply } from "./replies.ts";
import { markSent } from "./send.ts";
import { announceChange, endRequest, settle } from "./settle.ts";
import { advance } from "./threads.ts";
import { addChild, readChildren } from "./tree.ts";
import { sumUsage, withUsage } from "./usage.ts";

export async function handleRequest(
  context: RequestContext,
  args: RequestCommandArgs,
  caller: Caller,
): Promise<RequestCommandAnswer> {
  if (args.op === "task-get" || args.op === "task-put" || args.op === "task-list")
    return handleA2aTask(context, args, { ...caller.principal, uid: lifecycleOf(context, caller) });
  if (args.op === "send") return reportWithReply(context, await advance(context, await create(context, args, caller)));
  if ("messageId" in args) {
    const checked = await checkAsRecipient(context, args, caller);
    return args.op === "check" && args.handBack === true ? handBack(context, checked, caller) : reportOf(checked);
  }

  let request = (await readRequest(context, caller.principal, args.id))?.value;
  if (request?.sender.uid !== lifecycleOf(context, caller)) throw unknownRequest();
  if (args.op === "cancel") {
    // An answer that has already arrived stands.
    request = await endRequest(context, await settle(context, request), { state: "cancelled", at: Date.now() });
  }
  return reportWithReply(context, await advance(context, request));
}

/** In an open space, an actor has no lasting lifecycle. */
const lifecycleOf = ({ isOpen }: RequestContext, { uid }: Caller): string => (isOpen ? "" : uid);

function create(context: RequestContext, args: SendRequestArgs, caller: Caller): Promise<RequestRow> {
  const { to, parts, name, thread, schema, parent, traceparent } = args;
  // A child has as long as its parent, unless its sender allows less.
  const { timeoutMs = parent === undefined ? REQUEST_LIMITS.defaultTimeoutMs : REQUEST_LIMITS.maxTimeoutMs } = args;
  checkRequestSize(parts);
  checkParts(parts);
  if (parts.some(isControlPart)) throw badRequest("a request cannot have one of Cotal's own parts");
  const id = requestIdFor(caller.principal, args.key);
  const digest = canonicalDigest([to, thread ?? null, schema ?? null, (parts as Part[]).map(contentOf)]);
  const sender = { ...caller.principal, uid: lifecycleOf(context, caller) };

  return retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
    const [existing, after, recipientUid] = await Promise.all([
      readRequest(context, sender, id),
      lastSequences(context),
      "agent" in to ? currentLifecycle(context, to.agent) : undefined,
    ]);
    if (existing?.value.sender.uid === sender.uid) {
      if (existing.value.digest === digest) return existing.value;
      throw badRequest(`the idempotency key belongs to ${id}, which is a different request`, "use a new key");
    }
    const createdAt = Date.now();
    let request: RequestRow = {
      v: 1,
      id,
      messageId: `${id}-${randomBytes(8).toString("hex")}`,
      sender,
      to,
      recipientUid,
      thread,
      schema,
      digest,
      createdAt,
      expiresAt: createdAt + timeoutMs,
      after,
      unsent: { name, parts },
      files: filesIn(parts as Part[]).map((file) => file.digest),
      traceparent,
    };
    if (parent !== undefined) request = await addChild(context, await readParent(context, parent), request);
    await writeRequest(context, request, existing?.revision);
    return request;
  });
}

async function readParent(context: RequestContext, ref: RequestRef): Promise<RequestRow> {
  const parent = await readRequestByRef(context, ref);
  if (parent !== undefined) return settle(context, parent);
  throw notExecuted(
    ErrorCode.NotFound,
    "the parent is not a stored request",
    "name the request that you have received",
  );
}

/** A sender that repeats a request may have uploaded its files again. */
const contentOf = (part: Part): unknown => (part.kind === "artifact" ? [part.name, part.digest] : part);

async function lastSequences({ store, space }: RequestContext): Promise<RequestRow["after"]> {
  const names = spaceNames(space);
  const [dm, task] = await Promise.all([streamState(store, names.dm), streamState(store, names.task)]);
  return { dm: dm.lastSeq, task: task.lastSeq };
}

async function checkAsRecipient(
  context: RequestContext,
  { op, usage, ...ref }: Extract<RequestArgs, { messageId: string }>,
  caller: Caller,
): Promise<RequestRow> {
  const [agent, agentUid] = [dotForm(caller.principal), context.isOpen ? undefined : caller.uid];
  const stored = await readRequestByRef(context, ref);
  if (stored === undefined || !(await mayAnswer(context, stored, agent))) throw unknownRequest();
  if (usage !== undefined) {
    const { row } = await annotateRequest(context, stored, (current) => withUsage(current, agent, usage));
    if (row.end !== undefined) context.telemetry.onLateUsage(stored, row);
  }
  // The recipient has the message, even if the row does not show yet that it was sent. After a move, it may have the old one.
  const asReceived = (row: RequestRow): Partial<RequestRow> => (row.moves === undefined ? markSent(row) : {});
  const request = await advance(context, { ...stored, ...asReceived(stored) });
  const hasBegun = request.agent === agent && request.agentUid === agentUid;
  if (op === "check" || request.end !== undefined || hasBegun) return request;
  const now = Date.now();
  const { row, isChanged } = await changeRequest(context, request, (current) => ({
    agent,
    agentUid,
    startedAt: current.startedAt ?? now,
    ...asReceived(current),
  }));
  if (isChanged && row.startedAt === now) context.telemetry.onStarted(row);
  // The agent gets the state in this reply.
  await announceChange(context, { ...row, agent: undefined });
  return row;
}

async function handBack(context: RequestContext, request: RequestRow, caller: Caller): Promise<RequestReport> {
  const holder = { address: dotForm(caller.principal), uid: caller.uid };
  const moved = request.end === undefined ? await moveRequest(context, request, holder) : undefined;
  return moved === undefined ? reportOf(request) : { ...reportOf(await advance(context, moved)), isHandedBack: true };
}

function reportOf({ id, to, thread = id, expiresAt, schema, agent, end, retriedAs }: RequestRow): RequestReport {
  return {
    id,
    state: end?.state ?? (agent === undefined ? "waiting" : "working"),
    to,
    thread,
    expiresAt,
    hasSchema: schema !== undefined,
    ...(agent !== undefined && { agent }),
    ...(end !== undefined && { endedAt: end.at, conversationLost: end.conversationLost === true }),
    ...(end?.reason !== undefined && { reason: end.reason }),
    ...(retriedAs !== undefined && { retriedAs }),
  };
}

async function reportWithReply(context: RequestContext, request: RequestRow): Promise<RequestReport> {
  if (request.end === undefined) return reportOf(request);
  const tree = await readTree(context, request);
  const isShared = ({ end }: RequestRow): boolean => end?.sharedConversation === true;
  // A sender can know that about the agent that it has asked, but not about that agent's peers.
  const hasSharedPeer = !isShared(request) && tree.some(isShared);
  const report = { ...reportOf(request), usage: sumUsage(tree), ...(hasSharedPeer && { hasSharedPeer }) };
  if (request.end.replySeq === undefined) return report;
  const reply = await readReply(context, request, request.end.replySeq);
  if (reply !== undefined) return { ...report, reply: { id: reply.message.id, parts: reply.message.parts } };
  throw notExecuted(
    ErrorCode.NotFound,
    `${request.id} ended as ${request.end.state}, but its reply is no longer stored`,
    "ask the operator to raise the history limit of direct messages",
  );
}

/** Returns the request and its descendants. These are settled, because a reply that nobody has read yet reports usage too. */
async function readTree(context: RequestContext, request: RequestRow): Promise<RequestRow[]> {
  const rows = [request];
  for (const child of await readChildren(context, request))
    rows.push(...(await readTree(context, await settle(context, child))));
  return rows;
}

const unknownRequest = (): CotalError =>
  notExecuted(
    ErrorCode.NotFound,
    "this actor has no such request",
    "use the actor that sent it; a result can be fetched for seven days",
  );
