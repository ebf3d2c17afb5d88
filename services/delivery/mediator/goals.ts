/**
 * The `goal` and `goals` reads: a caller's own decisions and results, from the stream of facts (`epf`), and progress,
 * from the stream of events (`epe`). Except for quarantine facts, every subject read names the caller.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import {
  parseEntry,
  readDecision,
  readFact,
  readGoalDecision,
  readGoalStatus,
} from "../../../shared/actions/server/facts.ts";
import { directPage, leaderNext } from "../../../shared/core/broker/storage/reads.ts";
import type {
  GoalAnswer,
  GoalArgs,
  GoalEvent,
  GoalStatus,
  GoalsAnswer,
  GoalsArgs,
} from "../../../shared/actions/contract/goal-shapes.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { readEvent } from "../../../shared/endpoints/contract/wire/read-envelope.ts";
import { DecisionFact, QuarantineFact } from "../../../shared/actions/contract/facts.ts";
import { MAX_PROGRESS_BYTES } from "../../../shared/actions/contract/goal.ts";
import {
  type GoalRef,
  factFilter,
  factSubject,
  parseDecisionSubject,
  progressFilter,
  submitterOf,
} from "../../../shared/actions/contract/subjects.ts";
import { approvalId } from "../../../shared/checkpoints/client/approvals.ts";
import { CheckpointSpec } from "../../../shared/checkpoints/rows.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import type { Mediator } from "./dependencies.ts";
import { SNAPSHOT_BYTES, maxReplyBytes } from "./reply-limits.ts";
import { isPruned } from "../../../shared/core/broker/storage/stored-headers.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

const PAGE_SIZE = 100;
const READ_CONCURRENCY = 16;
const MAX_LISTED_MESSAGE_LENGTH = 256;

export async function goal(mediator: Mediator, caller: Caller, args: GoalArgs): Promise<GoalAnswer> {
  const { endpoint, id, sourceSeq, eventsAfter } = args;
  const ref = { ...submitterOf(caller), endpoint, id };
  // A quarantined submission is looked up by its stream sequence, so the caller is checked in the fact instead.
  if (sourceSeq !== undefined) {
    const subject = factSubject(mediator.space, endpoint, { family: "quar", sourceSeq });
    const fact = await readFact(mediator, subject, QuarantineFact);
    if (fact?.caller?.lifecycleUid === caller.uid) {
      return { quarantined: { code: fact.error.code, message: fact.error.detail ?? fact.error.code } };
    }
  }
  // `id` is a request id, or else a goal id.
  const decision = (await readDecision(mediator, ref)) ?? (await readGoalDecision(mediator, { ...ref, goalId: id }));
  if (decision === undefined) return {};
  const status = await withApproval(mediator, await readGoalStatus(mediator, ref, decision));
  if (eventsAfter === undefined || status.goalId === undefined) return { status };
  // Events are read after the status, so a terminal status comes with all of them.
  const maxBytes = maxReplyBytes(mediator, SNAPSHOT_BYTES) - Buffer.byteLength(JSON.stringify(status));
  return { status, ...(await readProgress(mediator, { ...ref, goalId: status.goalId }, eventsAfter, maxBytes)) };
}

/** Adds the id of the approval that a goal is waiting for. A checkpoint with a holder is answered with `resume`. */
async function withApproval(mediator: Mediator, status: GoalStatus): Promise<GoalStatus> {
  const { endpoint, state, checkpoint: token } = status;
  if (state !== "waiting" || token === undefined) return status;
  const key = recordKey("cp", { endpoint, token }, "spec");
  const spec = (await bucketOf(mediator, "records").readIfValid(key, CheckpointSpec))?.value;
  const needsApprover = spec?.approval !== undefined && spec.holder === undefined;
  return needsApprover ? { ...status, approval: approvalId({ endpoint, token }) } : status;
}

async function readProgress(
  { store, names, space }: Mediator,
  ref: GoalRef,
  after: number,
  maxBytes: number,
): Promise<GoalAnswer> {
  const events: GoalEvent[] = [];
  let cursor = after;
  for (let reads = 0, bytes = 0; reads < PAGE_SIZE; reads += 1) {
    const entry = await leaderNext(store, names.epe, progressFilter(space, ref), cursor + 1);
    if (entry === undefined) return { events };
    bytes += entry.data.length;
    if (bytes > maxBytes && reads > 0) break;
    cursor = entry.seq;
    const read = entry.data.length > MAX_PROGRESS_BYTES ? undefined : readEvent(entry.subject, entry.data);
    if (read?.ok !== true) continue;
    const { instanceId, epoch } = read.subject;
    events.push({ seq: entry.seq, ts: read.event.ts, instanceId, epoch, data: read.event.data });
  }
  return { events, cursor };
}

export async function goals(mediator: Mediator, caller: Caller, args: GoalsArgs): Promise<GoalsAnswer> {
  const { endpoint, id, since, cursor } = args;
  const page = await directPage(mediator.store, mediator.names.epf, {
    filter: factFilter(mediator.space, "dec", { endpoint, id, submitter: submitterOf(caller) }),
    batch: PAGE_SIZE,
    ...(cursor === undefined && since !== undefined ? { startTimeMs: since } : { fromSeq: cursor ?? 1 }),
  });
  const listed = await mapConcurrent(page.messages, READ_CONCURRENCY, async (entry) => {
    const ref = parseDecisionSubject(entry.subject);
    if (ref === undefined || isPruned(entry.headers)) return [];
    const { data: _, error, ...status } = await readGoalStatus(mediator, ref, parseEntry(DecisionFact, entry));
    const summary = error && { code: error.code, message: keepStart(error.message, MAX_LISTED_MESSAGE_LENGTH) };
    return [{ ...status, error: summary, receipt: undefined }];
  });
  return { goals: listed.flat(), cursor: page.nextSeq };
}
