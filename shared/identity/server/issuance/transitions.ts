/**
 * Reads and updates an issuance's rows: the attempt (its state) and the evidence (its permissions and their sources).
 * Also freezes a handle's gate, which stops new credentials from deriving from that handle (§13.15, §13.1).
 */
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import {
  AttemptRow,
  type AttemptStep,
  IssuedEvidence,
  isSameRef,
  issuedKey,
  stepAttempt,
} from "../../rows/issuances.ts";
import { type HandleSource, type IssuedRef, SourceGateRow, sourceKey, stepSourceGate } from "../../rows/sources.ts";
import { type LedgerTransition, applyLedgerTransition } from "../transitions.ts";
import { type LedgerStore, type Row, readRow } from "../store.ts";

type Reader = Pick<LedgerStore, "read">;

export const readAttempt = (store: Reader, ref: IssuedRef): Promise<Row<AttemptRow> | undefined> =>
  requireMatchingRef(ref, issuedKey.attempt(ref), readRow(store, "issued", issuedKey.attempt(ref), AttemptRow));

export const readEvidence = (store: Reader, ref: IssuedRef): Promise<Row<IssuedEvidence> | undefined> =>
  requireMatchingRef(ref, issuedKey.evidence(ref), readRow(store, "issued", issuedKey.evidence(ref), IssuedEvidence));

async function requireMatchingRef<T extends { readonly ref: IssuedRef }>(
  ref: IssuedRef,
  key: string,
  pendingRead: Promise<Row<T> | undefined>,
) {
  const found = await pendingRead;
  if (found === undefined || isSameRef(found.value.ref, ref)) return found;
  throw new CotalError(ErrorCode.FailedPrecondition, `the ledger row ${key} names another issuance`, {
    outcome: Outcome.NotExecuted,
    next: "the row is corrupt; compare it with a backup, or restore the space",
  });
}

export function moveAttempt(
  store: LedgerStore,
  ref: IssuedRef,
  step: AttemptStep,
): Promise<LedgerTransition<AttemptRow>> {
  const key = issuedKey.attempt(ref);
  return applyLedgerTransition(
    () => readAttempt(store, ref),
    (row) => stepAttempt(row, step),
    (row, revision) =>
      revision === undefined ? store.create("issued", key, row) : store.cas("issued", key, row, revision),
  );
}

export function freezeSource(store: LedgerStore, handle: HandleSource): Promise<LedgerTransition<SourceGateRow>> {
  const key = sourceKey.gate(handle);
  return applyLedgerTransition(
    () => readRow(store, "auth", key, SourceGateRow),
    (row) => stepSourceGate(row, "frozen"),
    (row, revision) =>
      revision === undefined ? store.create("auth", key, row) : store.cas("auth", key, row, revision),
  );
}
