/**
 * Revokes credentials in a lifecycle's family: its root credentials and all those derived from them (§13.1).
 *
 * Invariants
 * 1. A row only goes from `active` to `revoked`, by compare-and-set. Rows that were already revoked are returned too,
 *    because a retry may still have to disconnect their holders.
 * 2. A row that is unreadable or names another lifecycle fails the operation, so a partly known family is never
 *    reported as revoked.
 * 3. `revokeFamily` scans with the gate closed (frozen or retired), and sees every row written before it closed.
 *    The credential of a later row is never handed out.
 */
import { isConflict } from "../../../core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { CredentialRow, ledgerKey } from "../../rows/ledger.ts";
import { mapConcurrent } from "../../../core/async/map-concurrent.ts";
import { describeGate, readGate } from "../transitions.ts";
import {
  type FoundRow,
  type LedgerStore,
  type Row,
  readRow,
  parseLedgerRow,
  LEDGER_CONCURRENCY,
  corrupt,
} from "../store.ts";

const MAX_ATTEMPTS = 8;

/** Revokes and returns every credential of the lifecycle. Idempotent. */
export async function revokeFamily(store: LedgerStore, uid: string): Promise<readonly CredentialRow[]> {
  const gate = await readGate(store, uid);
  if (gate === undefined || gate.value.state === "open") throw gateNotClosed(uid, describeGate(gate?.value));
  // The scan must include every write up to the one that closed the gate.
  const after = { key: ledgerKey.gate(uid), revision: gate.revision };
  const rows = await store.scan({ bucket: "auth", family: ledgerKey.credsOf(uid), after }, (key, row) => ({
    key,
    ...parseCredential(key, row, uid),
  }));
  await mapConcurrent(
    rows.filter(({ value }) => value.state === "active"),
    LEDGER_CONCURRENCY,
    ({ key, ...row }) => revoke(store, key, uid, row),
  );
  return rows.map(({ value }) => ({ ...value, state: "revoked" }));
}

export async function revokeRow(store: LedgerStore, key: string, uid: string): Promise<CredentialRow> {
  const row = requireSameLifecycle(await readRow(store, "auth", key, CredentialRow), key, uid);
  await revoke(store, key, uid, row);
  return { ...row.value, state: "revoked" };
}

async function revoke(store: LedgerStore, key: string, uid: string, found: Row<CredentialRow>): Promise<void> {
  let row = found;
  for (let attempt = 1; row.value.state === "active"; attempt += 1) {
    try {
      await store.cas("auth", key, { ...row.value, state: "revoked" }, row.revision);
      return;
    } catch (error) {
      // The row changed, for example because a renewal extended it. Reread it and try again.
      if (!isConflict(error) || attempt === MAX_ATTEMPTS) throw error;
    }
    row = requireSameLifecycle(await readRow(store, "auth", key, CredentialRow), key, uid);
  }
}

const parseCredential = (key: string, row: FoundRow, uid: string): Row<CredentialRow> =>
  requireSameLifecycle(parseLedgerRow("auth", key, row, CredentialRow), key, uid);

function requireSameLifecycle(row: Row<CredentialRow> | undefined, key: string, uid: string): Row<CredentialRow> {
  if (row?.value.lifecycleUid === uid) return row;
  throw lifecycleMismatch(key);
}

function lifecycleMismatch(key: string): CotalError {
  return corrupt(key, "does not belong to its lifecycle");
}

function gateNotClosed(uid: string, state: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `cannot revoke the credentials of ${uid}: its gate is ${state}`, {
    outcome: Outcome.NotExecuted,
    next: "try again; another operation changed the gate",
  });
}
