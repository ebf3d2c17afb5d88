/**
 * The reserved `cancel` command (§13.6). A goal's address includes its caller's lifecycle, so nobody else can name it.
 *
 * Invariant: the cancellation is stored before the executor is signalled, so an executor that takes over later sees it.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import {
  readGoalDecision,
  readResult,
  readStatusRow,
  writeStatusRow,
  readDecision,
} from "../../../shared/actions/server/facts.ts";
import { GOAL_DETAIL, type GoalStatus } from "../../../shared/actions/contract/goal-shapes.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type ResultFact, goalStatusOf } from "../../../shared/actions/contract/facts.ts";
import type { CancelMode } from "../../../shared/actions/contract/goal.ts";
import type { GoalRef } from "../../../shared/actions/contract/subjects.ts";
import type { Journal } from "../goal-store/context.ts";
import { MAX_STATUS_ATTEMPTS, signalExecutor } from "./executors.ts";
import { type AcceptedGoal, forceGoal, forcedOutcome } from "./finish.ts";
import { itemKey, poolOfRoute } from "../../../shared/pools/contract/subjects.ts";
import { type WorkFact, originOf } from "../../../shared/pools/rows.ts";
import { Pool } from "../pools/pool.ts";

export async function cancelGoal(journal: Journal, ref: GoalRef, mode: CancelMode): Promise<GoalStatus> {
  const fact = await readGoalDecision(journal, ref);
  // Without an accepted goal, the id may name a pool item. `cancelItem` throws if it does not.
  if (fact?.decision !== "accepted") return cancelItem(journal, ref);
  const goal = { ...ref, id: fact.id, fact };
  const status = await retryOnConflict(MAX_STATUS_ATTEMPTS, async () => {
    const before = await readStatusRow(journal, goal);
    const result = await readResult(journal, goal);
    if (result !== undefined) {
      // An earlier request may have been interrupted before it signalled.
      void signalExecutor(journal, goal, before.row);
      throw alreadyFinished(goal, result);
    }
    // `terminate` ends the goal without waiting for its handler. Use it too if the goal never started (attempt 0).
    const cancel = before.row.attempt === 0 || before.row.cancel === "terminate" ? "terminate" : mode;
    return writeStatusRow(journal, goal, before, { state: "cancelling", cancel });
  });
  // Defined only if the goal must end now, as with `terminate`. Otherwise it stays `cancelling` for its executor.
  const outcome = await forcedOutcome(journal, goal, status.row);
  const result = outcome && (await forceGoal(journal, goal, status, outcome));
  void signalExecutor(journal, goal, status.row);
  if (result !== undefined && result.state !== "cancelled") throw alreadyFinished(goal, result);
  return { ...goalStatusOf(ref.endpoint, fact, result), state: result?.state ?? "cancelling" };
}

/** A pool item ends at once. If a worker is running it, its next renewal is refused. */
async function cancelItem(journal: Journal, ref: GoalRef): Promise<GoalStatus> {
  const { endpoint, goalId: id } = ref;
  const item = { ...ref, id };
  const fact = await readDecision(journal, item);
  const pool = fact?.decision === "accepted" ? poolOfRoute(fact.route) : undefined;
  if (fact?.decision !== "accepted" || pool === undefined) {
    const message = `you have no accepted goal ${id} at ${endpoint}`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "list your goals with cotal goal list");
  }
  const outcome = {
    state: "cancelled",
    error: { code: ErrorCode.Cancelled, message: "the item was cancelled" },
  } as const;
  const result = await new Pool(journal, { endpoint, pool }).withdraw(itemKey(item), originOf(fact), outcome);
  if (result.state !== "cancelled") throw alreadyFinished({ ...item, fact }, result);
  return goalStatusOf(endpoint, fact, result);
}

function alreadyFinished({ endpoint, goalId, fact }: AcceptedGoal, result: ResultFact | WorkFact): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `the goal ${goalId} has already finished: ${result.state}`, {
    outcome: Outcome.NotExecuted,
    details: [{ kind: GOAL_DETAIL, ...goalStatusOf(endpoint, fact, result) }],
  });
}
