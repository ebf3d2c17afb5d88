/**
 * Starts, checks and finishes work on behalf of the instances that execute it (§13.6). Each reply is an `Instruction`
 * that tells the executor what to do next. `drop` means that the executor may not run this work.
 *
 * Invariants
 * 1. The executor's identity comes from the subject. A superseded epoch changes nothing, even if its request
 *    passed the check before the takeover (`../endpoints/commit-log.ts`).
 * 2. The status row names the one executor that may commit. Another takes over only if that one does not confirm that
 *    it is still running the goal, so a redelivery after a broker outage does not start the work twice.
 */
import { nuid } from "@nats-io/transport-node";
import { isConflict, retryOnConflict } from "../../../shared/core/broker/errors.ts";
import {
  NOT_STARTED,
  type StoredStatus,
  readEffect,
  readResult,
  readStatusRow,
  writeStatusRow,
} from "../../../shared/actions/server/facts.ts";
import { managedRetirementOpId } from "../../../shared/identity/server/lifecycle/retirement.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import {
  type ExecutorRequest,
  GOAL_LEASE_MS,
  type Instruction,
  workKey,
} from "../../../shared/actions/contract/executor.ts";
import {
  type GoalStatusRow,
  type ResultFact,
  goalStatusOf,
  EFFECTS_ROUTE,
} from "../../../shared/actions/contract/facts.ts";
import { goalMayMove, isTerminal } from "../../../shared/actions/contract/goal.ts";
import { type Executor, executorSubjects, goalStatusSubject } from "../../../shared/actions/contract/subjects.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";
import { type Journal, UNPRUNED_MS, findAcceptance, notify, readAcceptance } from "../goal-store/context.ts";
import {
  type Accepted,
  type AcceptedGoal,
  completeGoal,
  finishEffect,
  finishGoal,
  forceGoal,
  forcedOutcome,
  readinessLeftMs,
} from "./finish.ts";
import { GOALS } from "../endpoints/commit-log.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { removeEntry } from "../../../shared/core/broker/storage/remove.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import { announceWaiting } from "../goal-store/announce.ts";
import { forcedReceipt } from "./receipts.ts";
import { copyCorrelation } from "../../../shared/endpoints/contract/wire/envelope.ts";

type WorkRequest = Exclude<ExecutorRequest, { op: "open" }>;

export const MAX_STATUS_ATTEMPTS = 8;
const SIGNAL_TIMEOUT_MS = GOAL_LEASE_MS / 2;
const DROP: Instruction = { next: "drop" };

const done = ({ error }: Pick<ResultFact, "error">): Instruction => ({ next: "done", error });

export async function handleWork(journal: Journal, executor: Executor, request: WorkRequest): Promise<Instruction> {
  const ref = { ...request.work, endpoint: executor.endpoint };
  const fact = await findAcceptance(journal, ref);
  // Nothing to run: the submission was not accepted, or was not routed to the endpoint's instances.
  if (fact?.route !== EFFECTS_ROUTE) return done({});
  const { goalId } = fact.request;
  return journal.commits.run({ endpoint: executor.endpoint, token: GOALS }, async (commit) => {
    if (goalId === undefined) {
      return (await isCurrent(journal, executor)) ? handleEffect(journal, { ...ref, fact }, request, commit) : DROP;
    }
    const goal = { ...ref, goalId, fact };
    return retryOnConflict(MAX_STATUS_ATTEMPTS, async () => {
      if (request.op === "start") return (await isCurrent(journal, executor)) ? start(journal, executor, goal) : DROP;
      const [current, status] = await Promise.all([isCurrent(journal, executor), readStatusRow(journal, goal)]);
      if (!current || !isExecutor(status.row, executor)) return DROP;
      if (request.op === "check") return check(journal, goal, status, request, commit);
      return done(await finishGoal(journal, goal, status, request.outcome, { receipt: request.receipt, commit }));
    });
  });
}

async function check(
  journal: Journal,
  goal: AcceptedGoal,
  status: StoredStatus,
  { state, checkpoint, prompt }: Extract<WorkRequest, { op: "check" }>,
  commit: Writer,
): Promise<Instruction> {
  const { row } = status;
  const result = isTerminal(row.state) ? await readResult(journal, goal) : undefined;
  if (result !== undefined) return done(await completeGoal(journal, goal, status, result));
  const isChange = goalMayMove(row.state, state) && (row.state !== state || row.checkpoint !== checkpoint);
  if (!isChange) return instruct(journal, goal, status);
  const changed = await writeStatusRow({ ...journal, writer: commit }, goal, status, { state, checkpoint, prompt });
  notify(journal, goal, { ...goalStatusOf(goal.endpoint, goal.fact), state, checkpoint, prompt });
  announceWaiting(journal, goal, changed.row, copyCorrelation(goal.fact.request.correlation));
  return instruct(journal, goal, changed);
}

/** False once the instance has a later epoch. Throws if this epoch is not registered yet. */
export async function isCurrent(journal: Journal, executor: Executor): Promise<boolean> {
  const row = await journal.readRecord(recordKey("svc", executor, "status"));
  const epoch = RegistrationStatus.safeParse(row?.value).data?.epoch ?? -1;
  if (epoch < executor.epoch) throw notExecuted(ErrorCode.Unavailable, "this instance is not registered yet");
  return epoch === executor.epoch;
}

const isExecutor = ({ executor }: GoalStatusRow, { instanceId, epoch }: Executor): boolean =>
  executor?.instanceId === instanceId && executor.epoch === epoch;

async function start(journal: Journal, { instanceId, epoch }: Executor, goal: AcceptedGoal): Promise<Instruction> {
  const claim = async (status: StoredStatus): Promise<Instruction> => {
    const { state, attempt } = status.row;
    const claimed = await writeStatusRow(journal, goal, status, {
      state: goalMayMove(state, "running") ? "running" : state,
      attempt: attempt + 1,
      executor: { instanceId, epoch },
    });
    if (status.revision === 0 && (await wasPruned(journal, goal))) {
      const records = bucketStream(journal.names.bucket.records);
      await removeEntry(journal.store, records, {
        subject: goalStatusSubject(journal.space, goal),
        seq: claimed.revision,
      });
      return done({});
    }
    if (attempt > 0) {
      // The previous executor's result may have passed its check. If so, it is stored now and nothing runs again.
      await journal.commits.close({ endpoint: goal.endpoint, token: GOALS });
      const result = await readResult(journal, goal);
      if (result !== undefined) return done(await completeGoal(journal, goal, claimed, result));
    }
    return instruct(journal, goal, claimed);
  };
  try {
    return await claim(NOT_STARTED);
  } catch (error) {
    if (!isConflict(error)) throw error;
  }
  const status = await readStatusRow(journal, goal);
  const { executor: previous } = status.row;
  // A successor has claimed the goal since this request's epoch was checked.
  if (previous?.instanceId === instanceId && previous.epoch > epoch) return DROP;
  const isElsewhere = !isTerminal(status.row.state) && previous?.instanceId !== instanceId;
  if (isElsewhere && (await signalExecutor(journal, goal, status.row))) return DROP;
  const result = await readResult(journal, goal);
  return result === undefined ? claim(status) : done(await completeGoal(journal, goal, status, result));
}

/** Pruned work has no status or result, like work that has not started. Its acceptance is replaced before those go. */
async function wasPruned(journal: Journal, work: Accepted): Promise<boolean> {
  const { ts, sourceSeq } = work.fact;
  return Date.now() - ts > UNPRUNED_MS && (await readAcceptance(journal, { ...work, sourceSeq })) === undefined;
}

async function instruct(journal: Journal, goal: AcceptedGoal, status: StoredStatus): Promise<Instruction> {
  const outcome = await forcedOutcome(journal, goal, status.row);
  if (outcome !== undefined) return done(await forceGoal(journal, goal, status, outcome));
  const { state, attempt } = status.row;
  return { next: state === "cancelling" ? "cancel" : "run", attempt, checkInMs: readinessLeftMs(goal.fact) };
}

/** Asks the goal's executor to check the goal's status. Returns whether it replies that it is running the goal. */
export async function signalExecutor(
  { front, space }: Journal,
  goal: AcceptedGoal,
  { executor }: GoalStatusRow,
): Promise<boolean> {
  if (executor === undefined) return false;
  const { signal, reply } = executorSubjects(space, { ...executor, endpoint: goal.endpoint });
  const key = workKey({ ...goal, sourceSeq: goal.fact.sourceSeq });
  try {
    const options = { noMux: true, reply: `${reply}.${nuid.next()}`, timeout: SIGNAL_TIMEOUT_MS };
    return (await front.request(signal, key, options)).string() === key;
  } catch {
    return false;
  }
}

/** An effect, here, is a journal command that is not an action. It records only that it ran, or that it never will. */
async function handleEffect(
  journal: Journal,
  work: Accepted,
  request: WorkRequest,
  commit: Writer,
): Promise<Instruction> {
  if (request.op === "check") return { next: "run" };
  if (request.op === "finish") {
    await finishEffect(
      journal,
      work,
      { outcome: "ran", error: request.outcome.error, receipt: request.receipt },
      commit,
    );
    return done({});
  }
  const [stored, forced] = await Promise.all([readEffect(journal, work), forcedOutcome(journal, work)]);
  if (stored === undefined && (await wasPruned(journal, work))) return done({});
  if (stored === undefined && forced === undefined) return { next: "run" };
  // Do not run it: either its outcome is already stored, or it must end now and is recorded as cancelled.
  // A cancellation holds the target's lifecycle UID (empty without a target) and the retirement ID derived from it.
  const target = work.fact.target?.lifecycleUid ?? "";
  const cancelled = { opId: managedRetirementOpId(target), target };
  const receipt = forced && (await forcedReceipt(journal, work, forced));
  await finishEffect(journal, work, stored ?? { outcome: "cancelled", cancelled, error: forced?.error, receipt });
  return done({});
}
