/**
 * Keeps a lifecycle from finishing its retirement while work for it is pending (§13.8). Each piece of work is recorded
 * in a row called an obligation. Its `decision` field is the kind of work. This file can complete only the kind `self`:
 * one KV write to the records bucket.
 *
 * An obligation starts as `provisional`. It then becomes either `rejected`, or `accepted` and, once the KV write is
 * done, `terminal`. Retirement marks the lifecycle's head, then settles (completes or rejects) each obligation. `admit`
 * rereads the head after creating one, so in a race either it sees the retirement or the retirement sees its row.
 *
 * Invariants
 * 1. An existing obligation is reused only if it describes the same KV write.
 * 2. It becomes `accepted` before the KV write is made, so one process cannot make a write that another has rejected.
 * 3. It stores the key, value and expected revision, so an accepted write can be completed after a crash.
 * 4. Retirement continues only when a complete scan finds nothing left to settle.
 */
import { unlessConflict } from "../../../core/broker/storage/write.ts";
import { canonicalDigest } from "../../../core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../core/contract/errors.ts";
import { type Principal, dotForm } from "../../../core/contract/principals.ts";
import {
  type ObligationName,
  ObligationRow,
  type ObligationState,
  obligationIdentity,
  obligationKey,
  obligationMayMove,
} from "../../rows/obligations.ts";
import { readHead } from "../transitions.ts";
import { readReservation } from "./reservation.ts";
import { type LedgerStore, type Row, type Scan, createOrRead, readRow, parseLedgerRow, putRow } from "../store.ts";

type PendingWrite = Omit<
  Extract<ObligationRow, { decision: "self" }>,
  "v" | "state" | "mappingRevision" | "policyRevision"
>;

/**
 * Creates a `provisional` obligation for the actor `target`, whose lifecycle UID is `name.target`. Throws `expired` if
 * that lifecycle is not active or starts retiring meanwhile.
 */
export async function admit(
  store: LedgerStore,
  name: ObligationName,
  target: Principal,
  write: PendingWrite,
): Promise<Row<ObligationRow>> {
  const headRevision = await activeHeadRevision(store, target, name.target);
  if (headRevision === undefined) throw notActive(target);
  const key = obligationKey.of(name);
  const row: ObligationRow = { v: 1, state: "provisional", mappingRevision: headRevision, ...write };
  const found = await createOrRead(store, "records", key, ObligationRow, row);
  if (canonicalDigest(obligationIdentity(found.value)) !== canonicalDigest(obligationIdentity(row))) {
    throw new CotalError(ErrorCode.Conflict, `the obligation ${key} already exists for a different write`, {
      outcome: Outcome.NotExecuted,
      next: "use a different ID",
    });
  }
  if (found.value.state === "rejected") throw notActive(target);
  if (found.value.state !== "provisional") return found;
  if ((await activeHeadRevision(store, target, name.target)) === headRevision) return found;
  await trySetState(store, key, found, "rejected");
  throw notActive(target);
}

/** Returns `undefined` unless this lifecycle is the actor's active one. */
export async function activeHeadRevision(
  store: LedgerStore,
  target: Principal,
  uid: string,
): Promise<number | undefined> {
  // `readReservation` is only a check: it throws if the UID is reserved for a service.
  const [head] = await Promise.all([readHead(store, target), readReservation(store, uid)]);
  return head?.value.state === "active" && head.value.lifecycleUid === uid ? head.revision : undefined;
}

/** Accepts an admitted obligation and applies its write. Throws `expired` if a retirement rejected it first. */
export async function acceptAndApplyObligation(
  store: LedgerStore,
  name: ObligationName,
  target: Principal,
): Promise<void> {
  const key = obligationKey.of(name);
  const found = await readRow(store, "records", key, ObligationRow);
  if (found?.value.state === "provisional") await trySetState(store, key, found, "accepted");
  const current = await readRow(store, "records", key, ObligationRow);
  if (current?.value.state !== "accepted" && current?.value.state !== "terminal") throw notActive(target);
  if (current.value.state === "accepted") await apply(store, key, current);
}

/** Settles an obligation during retirement. Must be idempotent and safe to run concurrently. */
export type Settle = (key: string, row: Row<ObligationRow>) => Promise<void>;

/** Ends accepted submissions that must not outlast their target, given their obligations' keys. Must be idempotent. */
export type WithdrawAccepted = (keys: readonly string[]) => Promise<void>;

export function settleSelf(store: LedgerStore): Settle {
  return async (key, found) => {
    if (found.value.decision !== "self") throw undecidable(key, found.value.decision);
    return found.value.state === "accepted" ? apply(store, key, found) : trySetState(store, key, found, "rejected");
  };
}

/** Applies the write if its key still has the expected revision, then marks the obligation `terminal`. */
async function apply(store: LedgerStore, key: string, found: Row<ObligationRow>): Promise<void> {
  const { value } = found;
  if (value.decision !== "self") throw undecidable(key, value.decision);
  const target = await store.read("records", value.commitKey);
  const revision = target.kind === "absent" ? 0 : target.revision;
  if (revision === value.commitBaseRevision) {
    // A conflict means that the write was already applied or has been superseded.
    await unlessConflict(
      putRow(store, "records", value.commitKey, value.commitValue, revision === 0 ? undefined : { revision }),
    );
  }
  return trySetState(store, key, found, "terminal");
}

/** Whether retirement must wait for it. Other kinds of work stay `accepted` until their executor ends them. */
const isUnsettled = ({ state, decision }: ObligationRow): boolean =>
  state === "provisional" || (state === "accepted" && decision === "self");

/** Does nothing if the row has changed since it was read. */
export async function trySetState(
  store: LedgerStore,
  key: string,
  { value, revision }: Row<ObligationRow>,
  to: ObligationState,
) {
  if (!obligationMayMove(value.state, to)) throw new CotalError(ErrorCode.Internal, "invalid state transition");
  await unlessConflict(store.cas("records", key, { ...value, state: to }, revision));
}

/** The default `Settle`: fails the retirement with an error that names the obligation. */
export const failOnUnsettledObligation: Settle = (key, { value }) => Promise.reject(undecidable(key, value.decision));

function undecidable(key: string, decision: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `the obligation ${key} is undecided (${decision})`, {
    outcome: Outcome.NotExecuted,
    next: "wait for the endpoint that accepted it to decide, then try again",
  });
}

const MAX_DRAIN_SCANS = 16;

/**
 * Settles a lifecycle's obligations until a scan finds none left. `retiringHead` is the head's key and revision once
 * marked `retiring`. Nothing is admitted after that, so a replica with that revision has every admitted obligation.
 * Returns the keys of the submissions that were accepted and have not finished.
 */
export async function drainObligations(
  store: LedgerStore,
  lifecycleUid: string,
  retiringHead: Scan["after"],
  settle: Settle,
): Promise<string[]> {
  const query = { bucket: "records", family: obligationKey.ofTarget(lifecycleUid), after: retiringHead } as const;
  for (let attempt = 1; ; attempt += 1) {
    const open = await store.scan(query, (key, found) => {
      const row = parseLedgerRow("records", key, found, ObligationRow);
      return row?.value.state === "provisional" || row?.value.state === "accepted" ? { key, row } : undefined;
    });
    const unsettled = open.filter(({ row }) => isUnsettled(row.value));
    if (unsettled.length === 0) return open.map(({ key }) => key);
    for (const { key, row } of unsettled) await settle(key, row);
    if (attempt === MAX_DRAIN_SCANS) {
      throw notExecuted(
        ErrorCode.Unavailable,
        `obligations of ${lifecycleUid} are arriving as fast as they are settled`,
        "try again",
      );
    }
  }
}

function notActive(target: Principal): CotalError {
  return new CotalError(ErrorCode.Expired, `${dotForm(target)} is not active under this lifecycle`, {
    outcome: Outcome.NotExecuted,
    next: "address the actor's current lifecycle",
  });
}
