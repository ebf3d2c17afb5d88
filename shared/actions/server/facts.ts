/**
 * Reads and writes submissions' facts (in the `epf` stream) and goals' status rows. All reads go to the stream leader.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { z } from "zod";
import { parseStored } from "../../core/broker/storage/bucket.ts";
import type { GoalStatus } from "../contract/goal-shapes.ts";
import { parseJson, encodeJson } from "../../core/contract/json.ts";
import { bucketStream, spaceNames } from "../../core/contract/names.ts";
import { BindFact, DecisionFact, EffectFact, GoalStatusRow, ResultFact, goalStatusOf } from "../contract/facts.ts";
import {
  type GoalRef,
  type SubmissionRef,
  bindSubject,
  decisionSubject,
  effectSubject,
  goalStatusSubject,
  resultSubject,
} from "../contract/subjects.ts";
import { isConflict } from "../../core/broker/errors.ts";
import { type StoredEntry, leaderLast } from "../../core/broker/storage/leader.ts";
import { type Writer, putMessage } from "../../core/broker/storage/write.ts";
import { type PoolRef, itemKey, poolOfRoute, poolSubjects } from "../../pools/contract/subjects.ts";
import { LeaseRow, WorkFact } from "../../pools/rows.ts";

/** `store` is a connection to the space's store account. */
export type FactReader = { readonly store: NatsConnection; readonly space: string };
export type FactWriter = FactReader & { readonly writer: Writer };

export const parseEntry = <T>(schema: z.ZodType<T>, { subject, data }: StoredEntry): T =>
  parseStored(subject, schema, parseJson(data));

export async function readFact<T>(
  { store, space }: FactReader,
  subject: string,
  schema: z.ZodType<T>,
): Promise<T | undefined> {
  const entry = await leaderLast(store, spaceNames(space).epf, subject);
  return entry && parseEntry(schema, entry);
}

/** Stores `fact` and returns that same object. If the subject already has a fact, returns the earlier one instead. */
export async function createFact<T>(facts: FactWriter, subject: string, schema: z.ZodType<T>, fact: T): Promise<T> {
  try {
    await facts.writer.create(spaceNames(facts.space).epf, subject, Buffer.from(JSON.stringify(fact)));
    return fact;
  } catch (error) {
    const existing = isConflict(error) ? await readFact(facts, subject, schema) : undefined;
    if (existing === undefined) throw error;
    return existing;
  }
}

export const readDecision = (facts: FactReader, ref: SubmissionRef): Promise<DecisionFact | undefined> =>
  readFact(facts, decisionSubject(facts.space, ref), DecisionFact);

export const readResult = (facts: FactReader, goal: GoalRef): Promise<ResultFact | undefined> =>
  readFact(facts, resultSubject(facts.space, goal), ResultFact);

export const readEffect = (facts: FactReader, ref: SubmissionRef): Promise<EffectFact | undefined> =>
  readFact(facts, effectSubject(facts.space, ref), EffectFact);

/** Finds the submission that reserved this goal id, and returns the decision on it. */
export async function readGoalDecision(facts: FactReader, goal: GoalRef): Promise<DecisionFact | undefined> {
  const bind = await readFact(facts, bindSubject(facts.space, goal), BindFact);
  const decision = bind && (await readDecision(facts, { ...goal, id: bind.id }));
  return decision?.fingerprint === bind?.fingerprint ? decision : undefined;
}

export type StoredStatus = { readonly row: GoalStatusRow; readonly revision: number };

/** A goal's status until its row is first written. */
export const NOT_STARTED: StoredStatus = { row: { v: 1, state: "accepted", attempt: 0, ts: 0 }, revision: 0 };

export async function readStatusRow({ store, space }: FactReader, goal: GoalRef): Promise<StoredStatus> {
  const entry = await leaderLast(store, bucketStream(spaceNames(space).bucket.records), goalStatusSubject(space, goal));
  return entry === undefined ? NOT_STARTED : { row: parseEntry(GoalStatusRow, entry), revision: entry.seq };
}

/**
 * Applies `change`, and clears `checkpoint` and `prompt` unless it sets them. Throws `conflict` if the row has changed
 * since `before` was read.
 */
export async function writeStatusRow(
  { writer, space }: FactWriter,
  goal: GoalRef,
  before: StoredStatus,
  change: Partial<GoalStatusRow>,
): Promise<StoredStatus> {
  const row = { ...before.row, checkpoint: undefined, prompt: undefined, ...change, ts: Date.now() };
  const stream = bucketStream(spaceNames(space).bucket.records);
  const revision = await putMessage(writer, stream, goalStatusSubject(space, goal), encodeJson(row), before.revision);
  return { row, revision };
}

/** Adds the current state and any result to a decision. */
export async function readGoalStatus(
  facts: FactReader,
  ref: SubmissionRef,
  decision: DecisionFact,
): Promise<GoalStatus> {
  if (decision.decision === "rejected") return goalStatusOf(ref.endpoint, decision);
  const pool = poolOfRoute(decision.route);
  if (pool !== undefined) return readItemStatus(facts, { ...ref, pool }, decision);
  const { goalId } = decision.request;
  if (goalId === undefined) return goalStatusOf(ref.endpoint, decision, await readEffect(facts, ref));
  // Read the status row first. A goal's result is written before its row becomes terminal, so if the row that was read
  // is terminal, the next read is sure to find the result.
  const { state, attempt, checkpoint, prompt } = (await readStatusRow(facts, { ...ref, goalId })).row;
  const result = await readResult(facts, { ...ref, goalId });
  return { ...goalStatusOf(ref.endpoint, decision, result), attempt, ...(result ? {} : { state, checkpoint, prompt }) };
}

/** The status of a pool item. Its fencing token rises with each lease, so it serves as the attempt number. */
async function readItemStatus(
  facts: FactReader,
  ref: SubmissionRef & PoolRef,
  decision: DecisionFact,
): Promise<GoalStatus> {
  const { store, space } = facts;
  const [subjects, key] = [poolSubjects(space, ref), itemKey(ref)];
  const result = await readFact(facts, subjects.result(key), WorkFact);
  const status = goalStatusOf(ref.endpoint, decision, result);
  if (result !== undefined) return { ...status, attempt: result.fencingToken };
  const entry = await leaderLast(store, bucketStream(spaceNames(space).bucket.records), subjects.lease(key));
  const { fencingToken = 0, leaseDeadline = 0 } = entry === undefined ? {} : parseEntry(LeaseRow, entry);
  return { ...status, attempt: fencingToken, state: Date.now() < leaseDeadline ? "running" : "accepted" };
}
