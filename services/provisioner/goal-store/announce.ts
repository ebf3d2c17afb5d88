/**
 * Repeats stored facts in the front account, where their callers can subscribe to them (§13.4).
 *
 * Invariant: only a fact that is stored is announced, or a conflict with one. Exporting the subjects from the store account
 * would also show the writes that lose a race. An announcement can be lost or repeated.
 */
import { decisionForCaller, evictedResult } from "../../../shared/actions/contract/caller-facts.ts";
import { type DecisionFact, type GoalStatusRow, rejectionFact } from "../../../shared/actions/contract/facts.ts";
import {
  type GoalRef,
  type SubmissionRef,
  conflictSubject,
  decisionSubject,
  effectSubject,
  resultSubject,
} from "../../../shared/actions/contract/subjects.ts";
import { leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { encodeEvent } from "../../../shared/endpoints/contract/events.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { itemKey, poolOfRoute, poolSubjects } from "../../../shared/pools/contract/subjects.ts";
import type { Journal } from "./context.ts";
import type { TraceContext } from "../../../shared/endpoints/contract/wire/envelope.ts";

/** An open space has one account, so its subscribers have seen the write, and a second publish would be stored. */
export function announce({ front, isOpen }: Journal, subject: string, fact: object): void {
  if (!isOpen) front.publish(subject, Buffer.from(JSON.stringify(fact)));
}

export function announceDecision(journal: Journal, ref: SubmissionRef, fact: DecisionFact): void {
  announce(journal, decisionSubject(journal.space, ref), decisionForCaller(fact));
}

/** Rejects a submission whose id already has a decision. This is not stored, because executors consume every stored one. */
export function announceConflict(
  journal: Journal,
  ref: SubmissionRef,
  submission: Pick<DecisionFact, "fingerprint" | "sourceSeq">,
  correlation: object | undefined,
): void {
  const cause = notExecuted(ErrorCode.Conflict, `the id ${ref.id} was already used for a different request`);
  const fact = { ...rejectionFact(ref, submission, cause, Date.now()), correlation };
  announce(journal, conflictSubject(journal.space, ref, submission.sourceSeq), fact);
}

/** A repeated submission gets the result of the first, if that has ended (§13.6). */
export async function announceEarlierResult(journal: Journal, ref: SubmissionRef, fact: DecisionFact): Promise<void> {
  const { space, store, front, names, isOpen } = journal;
  if (isOpen) return;
  if (fact.decision === "rejected") {
    const [goalId, result] = [fact.pruned?.goalId, evictedResult(fact)];
    if (goalId !== undefined) front.publish(resultSubject(space, { ...ref, goalId }), encodeJson(result));
    return;
  }
  const [pool, { goalId }] = [poolOfRoute(fact.route), fact.request];
  const unpooled = goalId === undefined ? effectSubject(space, ref) : resultSubject(space, { ...ref, goalId });
  const subject = pool === undefined ? unpooled : poolSubjects(space, { ...ref, pool }).result(itemKey(ref));
  const entry = await leaderLast(store, names.epf, subject);
  if (entry !== undefined) front.publish(subject, entry.data);
}

/**
 * A checkpoint's own events name no caller, so no permission can limit a subscription to one's own. This event gives the
 * caller the token. Workflow runs do not need it, and it would outlast their retention.
 */
export function announceWaiting(
  { front, space }: Journal,
  goal: GoalRef,
  { state, executor, checkpoint }: GoalStatusRow,
  trace: TraceContext | undefined,
): void {
  if (state !== "waiting" || executor === undefined || isRunActor(goal.actor)) return;
  const instance = { ...executor, endpoint: goal.endpoint };
  front.publish(...encodeEvent(space, instance, { ...goal, family: "goal", step: state }, { checkpoint }, trace));
}
