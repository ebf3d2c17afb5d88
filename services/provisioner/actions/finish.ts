/**
 * Stores how accepted work ended (§13.6): a result for a goal, or an effect fact for a command that is not an action.
 *
 * Invariants
 * 1. The first result wins. A later attempt returns that result and completes any writes that should have followed.
 * 2. A result is stored only for a goal that already has a status row. So if creating that row succeeds (`start` in
 *    `executors.ts`), the goal cannot have finished.
 */
import { type Writer, unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { type StoredStatus, createFact, readStatusRow, writeStatusRow } from "../../../shared/actions/server/facts.ts";
import { activeHeadRevision } from "../../../shared/identity/server/lifecycle/obligations.ts";
import { closeObligation, retiredTarget } from "../../../shared/actions/server/submissions.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import {
  type AcceptanceFact,
  EffectFact,
  type GoalStatusRow,
  ResultFact,
  goalStatusOf,
  resultFact,
} from "../../../shared/actions/contract/facts.ts";
import { type GoalOutcome, goalErrorOf, isTerminal, outcomeDetail } from "../../../shared/actions/contract/goal.ts";
import {
  type GoalRef,
  type SubmissionRef,
  effectSubject,
  factSubject,
  resultSubject,
} from "../../../shared/actions/contract/subjects.ts";
import { copyCorrelation } from "../../../shared/endpoints/contract/wire/envelope.ts";
import { type Journal, authorize, notify } from "../goal-store/context.ts";
import { announce } from "../goal-store/announce.ts";
import { laterHandleRefusal } from "./presented-handle.ts";
import { forcedReceipt } from "./receipts.ts";

export type Accepted = SubmissionRef & { readonly fact: AcceptanceFact };
export type AcceptedGoal = Accepted & GoalRef;

const correlationOf = ({ fact }: Accepted) => copyCorrelation(fact.request.correlation);

/** Returns the result that was stored first. An executor's result is written with its `commit` writer. */
export async function finishGoal(
  journal: Journal,
  goal: AcceptedGoal,
  status: StoredStatus,
  outcome: GoalOutcome,
  { receipt, commit = journal.writer }: { readonly receipt?: string | undefined; readonly commit?: Writer } = {},
): Promise<ResultFact> {
  const correlation = correlationOf(goal);
  const proposed = { ...resultFact(goal.goalId, goal.fact.fingerprint, outcome, Date.now()), receipt, correlation };
  const result = await createFact(
    { ...journal, writer: commit },
    resultSubject(journal.space, goal),
    ResultFact,
    proposed,
  );
  if (result === proposed) journal.hooks.onFinished(result.state);
  return completeGoal(journal, goal, status, result);
}

/** Finishes a goal with its `forcedOutcome`, instead of its executor's. */
export async function forceGoal(
  journal: Journal,
  goal: AcceptedGoal,
  status: StoredStatus,
  outcome: GoalOutcome,
): Promise<ResultFact> {
  return finishGoal(journal, goal, status, outcome, { receipt: await forcedReceipt(journal, goal, outcome) });
}

/** Everything that follows the result: the notice, the receipt, the terminal status and the end of the obligation. */
export async function completeGoal(
  journal: Journal,
  goal: AcceptedGoal,
  status: StoredStatus,
  result: ResultFact,
): Promise<ResultFact> {
  announce(journal, resultSubject(journal.space, goal), result);
  notify(journal, goal, { ...goalStatusOf(goal.endpoint, goal.fact, result), attempt: status.row.attempt });
  if (result.receipt !== undefined) await publishReceipt(journal, goal, result.receipt);
  for (let current = status; !isTerminal(current.row.state);) {
    current = await writeStatusRow(journal, goal, current, { state: result.state }).catch((error: unknown) => {
      if (isConflict(error)) return readStatusRow(journal, goal);
      throw error;
    });
  }
  if (journal.ledger !== undefined) await closeObligation(journal.ledger, goal, goal.fact);
  return result;
}

/** Ends a journal command that is not an action. */
export async function finishEffect(
  journal: Journal,
  work: Accepted,
  end: Pick<EffectFact, "outcome" | "cancelled" | "error" | "receipt">,
  commit = journal.writer,
): Promise<void> {
  const { id, fingerprint, caller, sourceSeq } = work.fact;
  const proposed: EffectFact = {
    v: 1,
    id,
    fingerprint,
    caller,
    sourceSeq,
    ts: Date.now(),
    ...end,
    correlation: correlationOf(work),
  };
  const effect = await createFact(
    { ...journal, writer: commit },
    effectSubject(journal.space, work),
    EffectFact,
    proposed,
  );
  announce(journal, effectSubject(journal.space, work), effect);
  notify(journal, work, goalStatusOf(work.endpoint, work.fact, effect));
  if (effect.receipt !== undefined) await publishReceipt(journal, work, effect.receipt);
  if (journal.ledger !== undefined) await closeObligation(journal.ledger, work, work.fact);
}

/**
 * Copies a receipt to its own subject in the fact stream (`epf`, §13.10). The receipt is first stored inside the
 * result, so that it always agrees with the result. Its signed fields are fixed, so the trace context goes in headers.
 */
async function publishReceipt({ space, names, writer }: Journal, work: Accepted, receipt: string): Promise<void> {
  const subject = factSubject(space, work.endpoint, { ...work, family: "receipt", sourceSeq: work.fact.sourceSeq });
  const headers = correlationOf(work);
  await unlessConflict(writer.create(names.epf, subject, Buffer.from(receipt), headers && { headers }));
}

/** Time left for the action to signal success, or `undefined` if it has no such deadline. */
export const readinessLeftMs = ({ ts, readinessDeadlineMs }: AcceptanceFact): number | undefined =>
  readinessDeadlineMs === undefined ? undefined : Math.max(0, ts + readinessDeadlineMs - Date.now());

/** Returns the outcome of work that must end now, whatever its handler is doing, or `undefined` if it may continue. */
export async function forcedOutcome(
  journal: Journal,
  work: Accepted,
  status?: GoalStatusRow,
): Promise<GoalOutcome | undefined> {
  const { target, requires, readinessDeadlineMs } = work.fact;
  const { ledger } = journal;
  if (status?.cancel === "terminate") {
    return { state: "cancelled", error: { code: ErrorCode.Cancelled, message: "the goal was cancelled" } };
  }
  if (readinessLeftMs(work.fact) === 0) {
    const message = `the action did not confirm success within ${readinessDeadlineMs} ms`;
    const next = "check whether the work took effect before you submit it again";
    return { state: "uncertain", error: { code: ErrorCode.DeadlineExceeded, message, next } };
  }
  if (target && ledger && (await activeHeadRevision(ledger, target, target.lifecycleUid)) === undefined) {
    return { state: "expired", error: goalErrorOf(retiredTarget(target)) };
  }
  const refusal = await laterHandleRefusal(journal, work);
  if (refusal === undefined && (await authorize(journal, work, requires)) !== undefined) return undefined;
  const message = refusal?.message ?? `the caller no longer has the capability ${requires}`;
  const details = [outcomeDetail(status?.attempt !== 0)];
  return { state: "failed", error: { code: ErrorCode.PermissionDenied, message, details } };
}
