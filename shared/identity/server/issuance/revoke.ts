/**
 * Revokes the issuances and credentials that depend on a source: a lifecycle, a handle or a parent issuance (§13.1,
 * §13.15). They are found through the source's index, which has one ledger row for each dependant.
 *
 * Invariants
 * 1. The source's gate is closed before its index is read, so no new dependant can become valid and be missed.
 * 2. Every dependant in the index is revoked. An invalid row fails the operation, and the error names its key.
 * 3. A retry also returns the credentials that it revoked earlier, because their holders may still be connected.
 */
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { IssuedIndexRow, issuedKey } from "../../rows/issuances.ts";
import { type CredentialRow, ledgerKey } from "../../rows/ledger.ts";
import {
  type HandleSource,
  type IssuedRef,
  type Source,
  chainEntry,
  parseSourceIndexKey,
  sourceKey,
} from "../../rows/sources.ts";
import { mapConcurrent } from "../../../core/async/map-concurrent.ts";
import { revokeByLineage, revokeRow } from "../credentials/family.ts";
import { freezeSource, moveAttempt } from "./transitions.ts";
import { type LedgerStore, readRow, LEDGER_CONCURRENCY } from "../store.ts";

/**
 * Retires every issuance with this source and returns their revoked credentials. It skips the credentials of a source
 * lifecycle itself, which that lifecycle's retirement has already revoked.
 */
export async function retireBySource(
  store: LedgerStore,
  source: Source,
  opId: string,
): Promise<readonly CredentialRow[]> {
  const keys = await store.keys("issued", issuedKey.ofSource(source));
  const refs = await mapConcurrent(keys, LEDGER_CONCURRENCY, async (key) => {
    const row = await readRow(store, "issued", key, IssuedIndexRow);
    if (row === undefined || issuedKey.bySource(source, row.value.ref) !== key) throw indexMismatch(key);
    return (await retireOne(store, row.value.ref, opId)) ? [row.value.ref] : [];
  });
  const sourceUid = source.kind === "lifecycle" ? source.uid : undefined;
  return revokeCredentials(
    store,
    refs.flat().filter(({ uid }) => uid !== sourceUid),
  );
}

/** Retires an issuance and everything derived from it. */
export async function retireIssuance(
  store: LedgerStore,
  ref: IssuedRef,
  opId: string,
): Promise<readonly CredentialRow[]> {
  // Retiring the issuance first stops new ones from deriving from it, as closing a gate does for other sources.
  const retiredHere = await retireOne(store, ref, opId);
  const own = await revokeCredentials(store, retiredHere ? [ref] : []);
  return [...own, ...(await retireBySource(store, { kind: "issued", ref }, opId))];
}

/** Returns true if operation `opId` retired it, in this call or an earlier one. */
async function retireOne(store: LedgerStore, ref: IssuedRef, opId: string): Promise<boolean> {
  const { kind, now } = await moveAttempt(store, ref, { to: "retired", by: opId });
  // An issuance's state (its attempt row) is written before its index rows, so a missing one means corruption.
  if (kind === "refused") throw indexMismatch(issuedKey.attempt(ref));
  return now.value.state === "retired" && now.value.by === opId;
}

/** Revokes the credentials of these issuances, with one scan per holder. */
async function revokeCredentials(store: LedgerStore, refs: readonly IssuedRef[]): Promise<readonly CredentialRow[]> {
  const rows: CredentialRow[] = [];
  const entriesByUid = new Map<IssuedRef["uid"], Set<string>>();
  for (const { uid, generation } of refs) {
    entriesByUid.set(uid, (entriesByUid.get(uid) ?? new Set<string>()).add(chainEntry.issued(generation)));
  }
  for (const [uid, entries] of entriesByUid) {
    rows.push(...(await revokeByLineage(store, uid, entries)));
  }
  return rows;
}

/** Revokes a handle and everything derived from it or its descendants. The caller must then disconnect the holders. */
export async function revokeHandle(store: LedgerStore, handle: HandleSource): Promise<readonly CredentialRow[]> {
  await freezeSource(store, handle);
  const keys = await store.keys("auth", sourceKey.indexOf(handle));
  const derived = await mapConcurrent(keys, LEDGER_CONCURRENCY, (key) => {
    const entry = parseSourceIndexKey(handle, key);
    if (entry === undefined) throw indexMismatch(key);
    return revokeRow(store, ledgerKey.cred(entry.uid, entry.credentialId), entry.uid);
  });
  const issued = await retireBySource(store, handle, `revoked-${handle.issuerKeyId}.${handle.id}`);
  return [...derived, ...issued];
}

function indexMismatch(key: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `the ledger row ${key} does not match its index`, {
    outcome: Outcome.NotExecuted,
    next: "the row is corrupt; compare it with a backup, or restore the space",
  });
}
