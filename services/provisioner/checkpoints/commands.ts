/** Handlers of `checkpoint`, for the endpoint that owns a checkpoint, and of `approvals`, for people who answer it. */
import { entriesAfter } from "../../../shared/core/broker/storage/reads.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { leaderLastSeq } from "../../../shared/core/broker/storage/leader.ts";
import { waitForEntry } from "../../../shared/core/broker/storage/long-poll.ts";
import type {
  ApprovalsAnswer,
  ApprovalsArgs,
  Checkpoint,
  CheckpointAnswer,
  CheckpointArgs,
  CheckpointHolder,
  Settlements,
} from "../../../shared/checkpoints/contract/shapes.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import { CheckpointSpec, settlementFilter } from "../../../shared/checkpoints/rows.ts";
import { assertStorable } from "../../../shared/endpoints/contract/storable.ts";
import type { SpaceContext } from "../context.ts";
import { asCurrentInstance } from "../endpoints/current-instance.ts";
import { compileAnswerSchema, isHolder, resumeCheckpoint } from "./resume.ts";
import {
  type StoredCheckpoint,
  createCheckpoint,
  extendCheckpoint,
  findCheckpoint,
  isDamaged,
  loadCheckpoint,
  presentCheckpoint,
  readSpec,
  settle,
} from "./store.ts";
import { arm, disarm } from "./timers.ts";
import type { WaitingList } from "./waiting.ts";
import { type ApproverContext, approvalRights, approversOf } from "./approvers.ts";

export type CheckpointContext = ApproverContext &
  Pick<SpaceContext, "daemon" | "commits"> & { readonly waiting: WaitingList; readonly stopping: AbortSignal };

type Args<Op> = Extract<CheckpointArgs, { op: Op }>;

/** Per endpoint. It bounds the provisioner's memory. */
const MAX_WAITING = 100_000;
const MAX_TOKENS_PER_POLL = 256;
/** A page ends with the approval that exceeds this size. */
const PAGE_BYTES = 128 * 1024;
const READ_CONCURRENCY = 16;

export function checkpointCommand(
  context: CheckpointContext,
  caller: Caller,
  args: CheckpointArgs,
): Promise<CheckpointAnswer> {
  return asCurrentInstance(context, caller, args, (commit) => run({ ...context, commit }, args));
}

async function run(context: CheckpointContext, args: CheckpointArgs): Promise<CheckpointAnswer> {
  assertStorable(args);
  if (args.op === "poll") return { settled: await poll(context, args) };
  const stored = await apply(context, args);
  if (stored === undefined) return {};
  if (args.op === "create" || args.op === "extend") await arm(context, stored);
  return { checkpoint: await presentCheckpoint(context, stored) };
}

function apply(
  context: CheckpointContext,
  args: Exclude<CheckpointArgs, { op: "poll" }>,
): Promise<StoredCheckpoint | undefined> {
  switch (args.op) {
    case "create":
      return create(context, args);
    case "get":
      return findCheckpoint(context, args);
    case "extend":
      return extendCheckpoint(context, args, args.deadline);
    case "cancel":
      return cancel(context, args);
    case "resume":
      return resumeFor(context, args);
  }
}

async function create(context: CheckpointContext, args: Args<"create">): Promise<StoredCheckpoint> {
  if (args.schema !== undefined) compileAnswerSchema(args.schema);
  if (context.waiting.count(args.endpoint) >= MAX_WAITING && (await findCheckpoint(context, args)) === undefined) {
    throw notExecuted(
      ErrorCode.ResourceExhausted,
      `the endpoint ${args.endpoint} already has ${MAX_WAITING} waiting checkpoints`,
      "cancel those that are no longer needed",
    );
  }
  return createCheckpoint(context, CheckpointSpec.parse({ ...args, v: 1, createdAt: context.now() }));
}

/**
 * `args.by` is who the endpoint says has answered, which cannot be verified. So only a built-in service may name an
 * approver there. Any other endpoint must name the checkpoint's holder, the actor that it is waiting for.
 */
async function resumeFor(context: CheckpointContext, args: Args<"resume">): Promise<StoredCheckpoint> {
  if (!isCoreEndpoint(args.endpoint) && !isHolder(context, await loadCheckpoint(context, args), args.by)) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      "an endpoint may resume a checkpoint only for its holder",
      "name the holder, or have an approver use cotal approve",
    );
  }
  return resumeCheckpoint(context, args, args.by, args);
}

async function cancel(context: CheckpointContext, args: Args<"cancel">): Promise<StoredCheckpoint> {
  const cancelled = await settle(context, await loadCheckpoint(context, args), { outcome: "cancelled" });
  if (cancelled === undefined) return loadCheckpoint(context, args);
  await disarm(context, cancelled);
  return cancelled;
}

/**
 * Waits for settlements after `cursor`, a sequence in the fact stream (`epf`), and returns their checkpoints' tokens.
 * Without a cursor, returns the current position at once.
 */
async function poll(
  { store, names, space, stopping }: CheckpointContext,
  { endpoint, cursor }: Args<"poll">,
): Promise<Settlements> {
  const filter = settlementFilter(space, endpoint);
  if (cursor === undefined) {
    return { tokens: [], cursor: await leaderLastSeq(store, names.epf, filter) };
  }
  const position = { stream: names.epf, filter, after: cursor };
  await waitForEntry(store, position, stopping);
  const settled: Settlements = { tokens: [], cursor };
  for await (const { subject, seq } of entriesAfter(store, position)) {
    settled.tokens.push(subject.slice(subject.lastIndexOf(".") + 1));
    settled.cursor = seq;
    if (settled.tokens.length === MAX_TOKENS_PER_POLL) break;
  }
  return settled;
}

export async function approvalsCommand(
  context: CheckpointContext,
  caller: Caller,
  args: ApprovalsArgs,
): Promise<ApprovalsAnswer> {
  const by = { id: dotForm(caller.principal), lifecycleUid: caller.uid };
  if (args.op === "list") return listApprovals(context, by, args.cursor ?? 0);
  assertStorable(args);
  return { checkpoints: [await presentCheckpoint(context, await resumeCheckpoint(context, args, by, args))] };
}

async function listApprovals(
  context: CheckpointContext,
  by: CheckpointHolder,
  cursor: number,
): Promise<ApprovalsAnswer> {
  const [rights, entries] = await Promise.all([approvalRights(context, by), context.waiting.refresh()]);
  const unread = entries.filter(({ approvers }) => approvers === undefined);
  await mapConcurrent(unread, READ_CONCURRENCY, async (entry) => {
    const spec = await readSpec(context, entry).catch(skipDamaged);
    entry.approvers = spec === undefined ? null : approversOf(spec.value);
  });
  const checkpoints: Checkpoint[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (entry.revision <= cursor || !entry.approvers || !rights.maySee(entry.approvers)) continue;
    const stored = await findCheckpoint(context, entry).catch(skipDamaged);
    if (stored?.status.state !== "waiting" || stored.status.deadline <= context.now()) continue;
    checkpoints.push({
      ...(await presentCheckpoint(context, stored)),
      whyOnlyDeny: rights.whyOnlyDeny(entry.approvers),
    });
    bytes += encodeJson(stored).length;
    if (bytes > PAGE_BYTES) return { checkpoints, cursor: entry.revision };
  }
  return { checkpoints };
}

/** One damaged checkpoint must not hide everyone's approvals. The reconciler reports it. */
function skipDamaged(thrown: unknown): undefined {
  if (!isDamaged(thrown)) throw thrown;
}
