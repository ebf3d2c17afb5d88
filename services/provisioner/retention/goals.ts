/**
 * Prunes finished submissions: actions, pool items and other journal commands.
 *
 * Invariants
 * 1. The acceptance is replaced by a tombstone before anything else is removed. A retry then finds a decision that no
 *    instance runs. The tombstone lists what `remains` until that is gone, so the next pass completes an interrupted one.
 * 2. A tombstone is removed only once its caller is retired, and so can never submit again.
 * 3. Nothing of a workflow run is pruned before the run's identity is retired, which is after the run has ended.
 */
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { readEffect, readFact, readGoalDecision, readResult } from "../../../shared/actions/server/facts.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { type StoredEntry, leaderGet, leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import { removeEntry, removeSubject } from "../../../shared/core/broker/storage/remove.ts";
import { closeObligation } from "../../../shared/actions/server/submissions.ts";
import { kvKeyOf } from "../../../shared/core/contract/broker-subjects.ts";
import { encodeJson, isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import {
  type AcceptanceFact,
  DecisionFact,
  type RejectionFact,
  tombstoneOf,
} from "../../../shared/actions/contract/facts.ts";
import {
  type SubmissionRef,
  bindSubject,
  effectSubject,
  factSubject,
  goalStatusSubject,
  parseDecisionSubject,
  resultSubject,
} from "../../../shared/actions/contract/subjects.ts";
import { LaunchRow } from "../../../shared/agents/rows.ts";
import { parseRecordKey, recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { WorkFact } from "../../../shared/pools/rows.ts";
import { itemKey, poolOfRoute, poolSubjects } from "../../../shared/pools/contract/subjects.ts";
import { type Journal, UNPRUNED_MS } from "../goal-store/context.ts";
import { GOALS, POOLS } from "../endpoints/commit-log.ts";

/** Receipts are kept this long whatever the retention (§13.10). */
const RECEIPT_MS = 90 * 86_400_000;

type Position = Pick<StoredEntry, "subject" | "seq">;

/** One pass over the stored work. */
export type Pass = {
  readonly journal: Journal;
  /** Work that ended after this time stays. */
  readonly cutoff: number;
  readonly isRetired: (uid: string) => Promise<boolean>;
  /** For each endpoint, when the oldest unfinished work that this pass has seen was accepted. */
  readonly openSince: Map<string, number>;
};

/** A retirement writes the `frontier` record once the lifecycle has no credentials or connections left. */
export const hasFrontier = async ({ readRecord }: Journal, uid: string): Promise<boolean> =>
  (await readRecord(recordKey("frontier", { uid }))) !== undefined;

/** Prunes the submission of a stored decision, if it is old enough. A decision that cannot be parsed stays. */
export async function pruneDecision(pass: Pass, entry: StoredEntry): Promise<void> {
  const ref = parseDecisionSubject(entry.subject);
  const fact = DecisionFact.safeParse(parseJson(entry.data)).data;
  if (ref === undefined || fact === undefined) return;
  if (fact.decision === "rejected") return finish(pass, ref, fact, entry);
  const { journal, cutoff, openSince } = pass;
  const end = await readEnd(journal, ref, fact);
  if (end === undefined || end.ts > cutoff) {
    openSince.set(ref.endpoint, Math.min(fact.ts, openSince.get(ref.endpoint) ?? Infinity));
    return;
  }
  if (isRunActor(ref.actor) && !(await pass.isRetired(ref.uid))) return;
  if ("receipt" in end && end.receipt !== undefined && Date.now() < end.ts + RECEIPT_MS) return;
  const pool = poolOfRoute(fact.route);
  // An item that is still queued would run again without its result.
  const item = pool && poolSubjects(journal.space, { ...ref, pool }).item(itemKey(ref));
  if (item && (await leaderLast(journal.store, journal.names.epw, item)) !== undefined) return;
  if (journal.ledger !== undefined) await closeObligation(journal.ledger, ref, fact);
  const youngMs = fact.ts + 2 * UNPRUNED_MS - Date.now();
  if (youngMs > 0) await pause(Math.min(youngMs, 2 * UNPRUNED_MS), undefined);
  // Without a cutoff, the result can be so recent that a row of the commit log still has a copy of it.
  if (cutoff === Infinity) await journal.commits.close({ endpoint: ref.endpoint, token: pool ? POOLS : GOALS });
  const tombstone = tombstoneOf(ref.endpoint, fact, end);
  const seq = await replace(journal, entry, tombstone);
  if (seq === undefined) return;
  journal.hooks.onPruned("submission");
  await finish(pass, ref, tombstone, { subject: entry.subject, seq });
}

function readEnd(journal: Journal, ref: SubmissionRef, { route, request: { goalId } }: AcceptanceFact) {
  const pool = poolOfRoute(route);
  if (pool !== undefined) {
    return readFact(journal, poolSubjects(journal.space, { ...ref, pool }).result(itemKey(ref)), WorkFact);
  }
  return goalId === undefined ? readEffect(journal, ref) : readResult(journal, { ...ref, goalId });
}

const replace = ({ writer, names }: Journal, { subject, seq }: Position, fact: RejectionFact) =>
  unlessConflict(writer.cas(names.epf, subject, encodeJson(fact), seq));

async function finish(pass: Pass, ref: SubmissionRef, fact: RejectionFact, stored: Position): Promise<void> {
  const { journal } = pass;
  const { store, names, space } = journal;
  const { pruned } = fact;
  if (pruned?.remains !== undefined) await removeRemains(journal, ref, fact, pruned.remains.route);
  if (await pass.isRetired(ref.uid)) {
    const goalId = pruned?.goalId;
    if (goalId !== undefined) await removeSubject(store, names.epf, bindSubject(space, { ...ref, goalId }));
    // Instances receive every message on a decision's subject. They acknowledge a rejection without running anything.
    await removeEntry(store, names.epf, stored, encodeJson({ ...fact, pruned: undefined }));
  } else if (pruned?.remains !== undefined) {
    await replace(journal, stored, { ...fact, pruned: { ...pruned, remains: undefined } });
  }
}

async function removeRemains(
  { store, names, space }: Journal,
  ref: SubmissionRef,
  { sourceSeq, pruned }: RejectionFact,
  route: string,
): Promise<void> {
  const records = bucketStream(names.bucket.records);
  const [pool, goalId] = [poolOfRoute(route), pruned?.goalId];
  if (pool !== undefined) {
    const { result, lease } = poolSubjects(space, { ...ref, pool });
    await removeSubject(store, names.epf, result(itemKey(ref)));
    await removeSubject(store, records, lease(itemKey(ref)));
  } else if (goalId === undefined) await removeSubject(store, names.epf, effectSubject(space, ref));
  else {
    await removeSubject(store, names.epf, resultSubject(space, { ...ref, goalId }));
    await removeSubject(store, records, goalStatusSubject(space, { ...ref, goalId }));
  }
  await removeSubject(store, names.epf, factSubject(space, ref.endpoint, { ...ref, family: "receipt", sourceSeq }));
  // After a restore, `sourceSeq` can be the sequence of another submission.
  const submission = await leaderGet(store, names.epj, sourceSeq);
  const body = submission && parseJson(submission.data);
  const isOwn = submission?.subject.endsWith(`.${ref.uid}`) === true && isObject(body) && body["id"] === ref.id;
  if (isOwn) await deleteMessage(store, names.epj, sourceSeq);
}

/** Removes a manager's claim on a spawn, a job or a run's worktree, once nothing can use it again. */
export async function pruneLaunch({ journal, isRetired }: Pass, entry: StoredEntry): Promise<void> {
  const { records } = journal.names.bucket;
  const { endpoint, owner, actor, uid, goalId } = parseRecordKey(kvKeyOf(records, entry.subject) ?? "")?.values ?? {};
  const row = LaunchRow.safeParse(parseJson(entry.data)).data;
  if (!endpoint || !owner || !actor || !uid || !goalId || row === undefined || row.phase === "claimed") return;
  if (row.phase !== "settled" && !(await isRetired(row.addr.lifecycleUid))) return;
  const decision = await readGoalDecision(journal, { endpoint, owner, actor, uid, goalId });
  if (decision === undefined ? await isRetired(uid) : decision.decision === "rejected") {
    await removeEntry(journal.store, bucketStream(records), entry);
  }
}
