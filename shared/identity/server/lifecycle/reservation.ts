/**
 * Reserves each lifecycle UID with a permanent row, so that it is never reused (§13.1).
 *
 * The protocol also lets a reservation mark its UID as belonging to a separately managed service ("service custody").
 * Cotal creates no such reservations yet, and must not change a lifecycle that has one.
 *
 * Invariant: operations call `readReservation` before any write, often ignoring its result, because it throws for such
 * a UID. It also throws if the reservation is invalid or names another UID.
 */
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { ReservationRow, isServiceReservation, reservedUid } from "../../rows/reservations.ts";
import { type UidRow, ledgerKey } from "../../rows/ledger.ts";
import { type LedgerStore, type Row, createOrRead, readRow, corrupt } from "../store.ts";

/** Error detail kind for a UID that is reserved for a service. */
export const SERVICE_CUSTODY = "ai.cotal.auth.service-custody";

/** Returns the reservation, if any. Throws if the UID is reserved for a service. */
export async function readReservation(store: Pick<LedgerStore, "read">, uid: string): Promise<Row<UidRow> | undefined> {
  const found = await readRow(store, "records", ledgerKey.uid(uid), ReservationRow);
  return found === undefined ? undefined : requireOrdinary(found, uid);
}

/** Reserves the UID or returns the existing reservation. Throws if the UID is reserved for a service. */
export async function reserve(store: LedgerStore, row: UidRow): Promise<UidRow> {
  const uid = row.lifecycleUid;
  return requireOrdinary(await createOrRead(store, "records", ledgerKey.uid(uid), ReservationRow, row), uid).value;
}

function requireOrdinary({ value, revision }: Row<ReservationRow>, uid: string): Row<UidRow> {
  if (reservedUid(value) !== uid) {
    throw corrupt(ledgerKey.uid(uid), "names another UID");
  }
  if (!isServiceReservation(value)) return { value, revision };
  throw new CotalError(ErrorCode.FailedPrecondition, `the lifecycle UID ${uid} is reserved for service custody`, {
    outcome: Outcome.NotExecuted,
    next: "nothing was changed; only the service's host can manage this lifecycle",
    details: [{ kind: SERVICE_CUSTODY }],
  });
}
