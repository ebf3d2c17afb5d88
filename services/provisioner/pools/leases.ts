/**
 * Grants and renews leases on pool items, and commits their results (§13.5).
 *
 * Invariants
 * 1. The lease row decides who holds an item. A redelivery only makes the provisioner look at the row again.
 * 2. Each new lease on an item has a higher fencing token, and is granted only after the previous one has expired.
 * 3. A renewal or commit needs the current token, the same worker and a deadline that has not passed.
 * 4. A commit that passed that check is stored before the next lease is handed out, or not at all.
 * 5. A lease, renewal or commit that finds the item's target retired ends the item, without waiting for the retirement.
 */
import type { LRUCache } from "lru-cache";
import { AckBody, nakBody } from "../../../shared/core/contract/broker-subjects.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import type { PoolSettings } from "../../../shared/endpoints/contract/schema/documents.ts";
import { type GoalOutcome, outcomeDetail } from "../../../shared/actions/contract/goal.ts";
import type { Commit, Lease, LeaseRef, Verdict } from "../../../shared/pools/contract/commands.ts";
import type { ItemOrigin, LeaseRow, WorkFact } from "../../../shared/pools/rows.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { type CommitScope, POOLS } from "../endpoints/commit-log.ts";
import { EXPIRED, type Pool, type StoredLease } from "./pool.ts";
import { traceOf } from "../../../shared/endpoints/contract/wire/envelope.ts";

/** One request of an authorised worker. */
export type WorkerCall = {
  readonly pool: Pool;
  readonly settings: PoolSettings;
  readonly worker: NonNullable<LeaseRow["worker"]>;
  /** Leases that this process has granted and not yet committed, by subject. */
  readonly granted: LRUCache<string, LeaseRow>;
  readonly acknowledge: (ackSubject: string) => void;
};

const scopeOf = ({ pool }: WorkerCall): CommitScope => ({ endpoint: pool.ref.endpoint, token: POOLS });

const deadlineFor = ({ settings }: WorkerCall, workExpiry: number): number =>
  Math.min(Date.now() + settings.leaseMs, workExpiry);

/** A queued item, and the subject that acknowledges its delivery. */
export type DeliveredItem = { readonly subject: string; readonly data: Uint8Array; readonly ackSubject: string };

/**
 * Leases a delivered item, or returns the lease that the same call already has on it. Returns `undefined` if the item
 * has ended, another call has leased it, or this call's lease has expired.
 */
export async function grantLease(
  call: WorkerCall,
  delivered: DeliveredItem,
  callKey: string,
): Promise<Lease | undefined> {
  const { pool, worker } = call;
  const { ackSubject } = delivered;
  const key = pool.subjects.keyOf(delivered.subject);
  const item = await pool.readItem(delivered);
  if (item === undefined) return undefined;
  const { v, fingerprint, sourceSeq, acceptedAt, workExpiry, correlation, request, target } = item;
  if (Date.now() >= workExpiry) {
    await pool.withdraw(key, item, EXPIRED);
    return;
  }
  if ((await pool.withdrawIfTargetRetired(key, item)) !== undefined) return undefined;
  const tryLease = async (before?: StoredLease): Promise<LeaseRow | undefined> => {
    const [fencingToken, leaseDeadline] = [(before?.row.fencingToken ?? 0) + 1, deadlineFor(call, workExpiry)];
    const origin = { v, fingerprint, sourceSeq, acceptedAt, workExpiry, correlation, target };
    const row = { ...origin, worker, fencingToken, leaseDeadline, ackSubject, callKey };
    if (!(await pool.writeLease(key, row, before))) return undefined;
    call.granted.set(pool.subjects.lease(key), row);
    return row;
  };
  const toLease = ({ fencingToken, leaseDeadline }: LeaseRow): Lease => ({
    item: key,
    sourceSeq,
    fencingToken,
    attempt: fencingToken,
    worker,
    leaseDeadline,
    args: request.args,
    target,
    ...traceOf(request.correlation),
  });
  // Without `before` the lease row is created, which fails if the item already has one.
  const first = await tryLease();
  if (first !== undefined) return toLease(first);

  const isOfThisCall = (row: LeaseRow): boolean =>
    row.callKey === callKey && row.ackSubject === ackSubject && row.worker?.lifecycleUid === worker.lifecycleUid;
  const [last, result] = await Promise.all([pool.readLease(key), pool.readResult(key)]);
  if (last === undefined) return undefined;
  let row: LeaseRow | undefined = last.row;
  if (!isOfThisCall(last.row)) {
    if (!(await mayLeaseAgain(call, key, ackSubject, last.row, result))) return undefined;
    // If the write fails, a repeat of this call may have made it.
    row = (await tryLease(last)) ?? (await pool.readLease(key))?.row;
  }
  if (row === undefined || !isOfThisCall(row) || row.leaseDeadline <= Date.now()) return undefined;
  await pool.journal.commits.close(scopeOf(call));
  if ((await pool.readResult(key)) === undefined) return toLease(row);
  await pool.closeObligation(key, row);
  pool.journal.store.publish(ackSubject, AckBody.Ack);
  return undefined;
}

/**
 * Whether another lease may follow the item's last one. Otherwise it acknowledges an item that has ended, delays one
 * that is still leased, or fails one that has no attempts left.
 */
async function mayLeaseAgain(
  { pool, settings }: WorkerCall,
  key: string,
  ackSubject: string,
  last: LeaseRow,
  result: WorkFact | undefined,
): Promise<boolean> {
  const { store, hooks } = pool.journal;
  const { leaseDeadline, fencingToken } = last;
  const leftMs = leaseDeadline - Date.now();
  if (result !== undefined) await pool.closeObligation(key, last);
  if (result !== undefined || leftMs > 0) {
    store.publish(ackSubject, result === undefined ? nakBody(leftMs) : AckBody.Ack);
    return false;
  }
  hooks.onLeaseExpired();
  if (fencingToken < settings.maxAttempts) return true;
  await pool.withdraw(key, last, outOfAttempts(fencingToken));
  return false;
}

const outOfAttempts = (attempts: number): GoalOutcome => ({
  state: "failed",
  error: {
    code: ErrorCode.DeadlineExceeded,
    message: `each lease on the item expired without a result (attempts: ${attempts})`,
    next: "check whether it crashes its workers or blocks their event loop",
    // A worker may have died before it started the item, or the reply with its lease may have been lost.
    details: [outcomeDetail(true)],
  },
});

export async function renewLease(call: WorkerCall, ref: LeaseRef): Promise<Verdict> {
  const { pool } = call;
  const [stored, result] = await Promise.all([pool.readLease(ref.item), pool.readResult(ref.item)]);
  if (result !== undefined) return alreadyEnded(result);
  if (stored === undefined || !isValid(call, ref, stored.row)) return refusal(call, ref, stored?.row);
  const withdrawn = await pool.withdrawIfTargetRetired(ref.item, originOfLease(stored.row));
  if (withdrawn !== undefined) return alreadyEnded(withdrawn);
  const leaseDeadline = deadlineFor(call, stored.row.workExpiry);
  const isWritten = await pool.writeLease(ref.item, { ...stored.row, leaseDeadline }, stored);
  return isWritten ? { leaseDeadline } : renewLease(call, ref);
}

/** Repeating a commit returns the stored state, even after the lease's deadline. */
export function commitResult(call: WorkerCall, commit: Commit): Promise<Verdict> {
  return call.pool.journal.commits.run(scopeOf(call), (writer) => checkAndCommit(call, commit, writer));
}

async function checkAndCommit(call: WorkerCall, commit: Commit, writer: Writer): Promise<Verdict> {
  const { pool } = call;
  const row = takeGranted(call, commit) ?? (await pool.readLease(commit.item))?.row;
  const mayCommit = row !== undefined && isValid(call, commit, row);
  const result = await (mayCommit ? finishItem(pool, commit, row, writer) : pool.readResult(commit.item));
  if (result === undefined) return refusal(call, commit, row);
  if (mayCommit && row.ackSubject !== undefined) call.acknowledge(row.ackSubject);
  return isSameLease(call, commit, result) ? { state: result.state } : alreadyEnded(result);
}

/** Returns the result that was stored first. */
async function finishItem(pool: Pool, { item, outcome }: Commit, row: LeaseRow, writer: Writer): Promise<WorkFact> {
  const withdrawn = await pool.withdrawIfTargetRetired(item, originOfLease(row));
  if (withdrawn !== undefined) return withdrawn;
  const result = await pool.settle(item, row, outcome, writer);
  await pool.closeObligation(item, row);
  return result;
}

/** Leaves out the worker, because a result that names it would count as that worker's commit. */
function originOfLease(row: LeaseRow): ItemOrigin {
  const { worker: _, ...origin } = row;
  return origin;
}

/** Saves a read: by invariant 2, a lease that is far from its deadline cannot have been replaced. */
function takeGranted({ pool, settings, granted }: WorkerCall, { item }: LeaseRef): LeaseRow | undefined {
  const subject = pool.subjects.lease(item);
  const row = granted.peek(subject);
  granted.delete(subject);
  return row !== undefined && row.leaseDeadline - Date.now() > settings.leaseMs / 2 ? row : undefined;
}

const isSameLease = ({ worker }: WorkerCall, ref: LeaseRef, stored: LeaseRow | WorkFact): boolean =>
  stored.fencingToken === ref.fencingToken &&
  stored.sourceSeq === ref.sourceSeq &&
  stored.worker?.id === worker.id &&
  stored.worker.lifecycleUid === worker.lifecycleUid;

const isValid = (call: WorkerCall, ref: LeaseRef, row: LeaseRow): boolean =>
  isSameLease(call, ref, row) && Date.now() < row.leaseDeadline;

function refusal(call: WorkerCall, ref: LeaseRef, row: LeaseRow | undefined): Verdict {
  return row !== undefined && (ref.fencingToken < row.fencingToken || isSameLease(call, ref, row))
    ? { error: { code: ErrorCode.Expired, message: "the lease has expired" } }
    : { error: { code: ErrorCode.Conflict, message: "this worker does not hold that lease" } };
}

function alreadyEnded({ state }: WorkFact): Verdict {
  const code = state === "cancelled" || state === "expired" ? state : ErrorCode.Conflict;
  return { error: { code, message: `the item has already ended: ${state}` } };
}
