/**
 * Backs up and restores the decision on each submission (accepted or rejected) and the result of its goal. Undecided
 * submissions and progress events are not saved.
 *
 * Invariants
 * 1. If the restore enrols an actor under a new lifecycle, its goals move there, so that it can read them and a
 *    resubmission is still a duplicate.
 * 2. Nothing runs again. Work that was open at the backup may have finished since, so it ends as `uncertain`. A command
 *    that is neither an action nor a pool item has no such state, and ends as `ran` with an error.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import {
  type FactWriter,
  NOT_STARTED,
  createFact,
  parseEntry,
  readDecision,
  readEffect,
  readResult,
  writeStatusRow,
  type FactReader,
  readFact,
} from "../actions/server/facts.ts";
import { streamState } from "../core/broker/streams/ensure.ts";
import { ErrorCode } from "../core/contract/errors.ts";
import { spaceNames } from "../core/contract/names.ts";
import { dotForm } from "../core/contract/principals.ts";
import { BindFact, DecisionFact, EffectFact, ResultFact, factCaller, resultFact } from "../actions/contract/facts.ts";
import { fingerprintOf } from "../actions/contract/fingerprint.ts";
import {
  bindSubject,
  decisionSubject,
  effectSubject,
  parseDecisionSubject,
  resultSubject,
  type SubmissionRef,
} from "../actions/contract/subjects.ts";
import { keepStart } from "../core/contract/shorten.ts";
import { type Manifest, damagedBackup } from "./format.ts";
import { readLinesIfSaved } from "./lines.ts";
import { retryWhileLeaderless, storedMessages } from "./messages.ts";
import { inParallel } from "./parallel.ts";
import { type Plan, successor } from "./plan.ts";
import { itemKey, poolOfRoute, poolSubjects } from "../pools/contract/subjects.ts";
import { WorkFact } from "../pools/rows.ts";
import { isPruned } from "../core/broker/storage/stored-headers.ts";

export const GOALS = "goals.jsonl";

/**
 * One submission. `subject` is where its decision is stored. An action ends with `result`, a pool item with
 * `work`, and any other command with `effect`.
 */
const GoalLine = z.object({
  subject: z.string(),
  decision: DecisionFact,
  result: ResultFact.optional(),
  effect: EffectFact.optional(),
  work: WorkFact.optional(),
});
type GoalLine = z.infer<typeof GoalLine>;

const INTERRUPTED = {
  code: ErrorCode.Unavailable,
  message: "the space was restored from a backup in which this work had not finished",
  next: "check whether it took effect, then submit it with a new id if needed",
};

export async function* goalLines(store: NatsConnection, space: string): AsyncGenerator<GoalLine> {
  const { epf: factStream } = spaceNames(space);
  const { firstSeq, lastSeq } = await retryWhileLeaderless(() => streamState(store, factStream));
  for await (const entry of storedMessages(store, factStream, Math.max(1, firstSeq), lastSeq)) {
    const ref = parseDecisionSubject(entry.subject);
    if (ref === undefined || isPruned(entry.headers)) continue;
    const found = parseEntry(DecisionFact, entry);
    const end = await retryWhileLeaderless(() => readEnd({ store, space }, ref, found));
    // Work without an end is unfinished, unless it has been pruned since its acceptance was read.
    const isOpen = found.decision === "accepted" && (end.result ?? end.effect ?? end.work) === undefined;
    const decision = isOpen ? await retryWhileLeaderless(() => readDecision({ store, space }, ref)) : found;
    if (decision !== undefined) yield { subject: entry.subject, decision, ...end };
  }
}

const workSubject = (space: string, ref: SubmissionRef, pool: string): string =>
  poolSubjects(space, { ...ref, pool }).result(itemKey(ref));

async function readEnd(facts: FactReader, ref: SubmissionRef, decision: DecisionFact): Promise<Partial<GoalLine>> {
  if (decision.decision === "rejected") return {};
  const [{ goalId }, pool] = [decision.request, poolOfRoute(decision.route)];
  if (pool !== undefined) return { work: await readFact(facts, workSubject(facts.space, ref, pool), WorkFact) };
  if (goalId === undefined) return { effect: await readEffect(facts, ref) };
  return { result: await readResult(facts, { ...ref, goalId }) };
}

export async function restoreGoals(facts: FactWriter, folder: string, manifest: Manifest, plan: Plan): Promise<void> {
  const writes = async function* (): AsyncGenerator<() => Promise<unknown>> {
    for await (const line of readLinesIfSaved(folder, manifest, GOALS, GoalLine))
      yield () => restoreGoal(facts, plan, line);
  };
  await inParallel(writes());
}

async function restoreGoal(
  facts: FactWriter,
  plan: Plan,
  { subject, decision, result, effect, work }: GoalLine,
): Promise<unknown> {
  const { space } = facts;
  const saved = parseDecisionSubject(subject);
  if (saved === undefined) throw damagedBackup(`a decision has the unexpected subject ${keepStart(subject, 80)}`);
  const ref = { ...saved, uid: successor(plan, `${dotForm(saved)}.${saved.uid}`)?.uid ?? saved.uid };
  const caller = factCaller(ref);
  if (decision.decision === "rejected") {
    const goalId = decision.pruned?.goalId;
    if (goalId !== undefined)
      await createFact(facts, bindSubject(space, { ...ref, goalId }), BindFact, BindFact.parse(decision));
    return createFact(facts, decisionSubject(space, ref), DecisionFact, { ...decision, caller });
  }
  const { id, request, authz, sourceSeq } = decision;
  // A fingerprint covers the caller's lifecycle UID, which the restore may have changed.
  const fingerprint = fingerprintOf({ ...ref, command: request.op.command, target: authz && { mode: authz } }, request);
  await createFact(facts, decisionSubject(space, ref), DecisionFact, { ...decision, caller, fingerprint });
  const commonFields = { v: 1, id, fingerprint, sourceSeq, ts: Date.now() } as const;
  const pool = poolOfRoute(decision.route);
  if (pool !== undefined) {
    const interrupted = {
      ...commonFields,
      acceptedAt: decision.ts,
      fencingToken: 0,
      state: "uncertain",
      error: INTERRUPTED,
    } as const;
    return createFact(facts, workSubject(space, ref, pool), WorkFact, { ...(work ?? interrupted), fingerprint });
  }
  if (request.goalId === undefined) {
    const end = effect ?? ({ ...commonFields, outcome: "ran", error: INTERRUPTED } as const);
    return createFact(facts, effectSubject(space, ref), EffectFact, { ...end, caller, fingerprint });
  }
  const goal = { ...ref, goalId: request.goalId };
  const end =
    result ?? resultFact(goal.goalId, fingerprint, { state: "uncertain", error: INTERRUPTED }, commonFields.ts);
  return Promise.all([
    createFact(facts, bindSubject(space, goal), BindFact, commonFields),
    createFact(facts, resultSubject(space, goal), ResultFact, { ...end, fingerprint }),
    writeStatusRow(facts, goal, NOT_STARTED, { state: end.state }),
  ]);
}
