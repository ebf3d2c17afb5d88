/**
 * Records a root credential (§10, §13.1): reads the gate, writes the credential row, rewrites the gate by
 * compare-and-set, then stores the credential ID in the head. Only then may the credential be handed out.
 *
 * Invariant: no credential escapes a takeover or retirement, which freezes the gate and then revokes every credential
 * that it finds. If the gate is frozen between the read and the rewrite, the rewrite fails, and the new row is revoked
 * here. If the gate is frozen after the rewrite, the new row is already there to be found.
 */
import { unlessConflict } from "../../../core/broker/storage/write.ts";
import { isStoreFull, retryOnConflict } from "../../../core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { type Principal, dotForm } from "../../../core/contract/principals.ts";
import { CredentialRow, ledgerKey } from "../../rows/ledger.ts";
import { stepHead } from "../../rows/head-machine.ts";
import { notCurrent, gateClosedError } from "../lifecycle/activation.ts";
import { readGate, readHead } from "../transitions.ts";
import { readReservation } from "../lifecycle/reservation.ts";
import { type LedgerStore, readRow } from "../store.ts";
import { USER_NKEY } from "../../../core/contract/grammar.ts";

export type CredentialEntry = {
  readonly principal: Principal;
  readonly uid: string;
  /** The NATS user's public nkey or, for bearer tokens, the ID from `root.ts`. */
  readonly credentialId: string;
  /** Unix seconds. */
  readonly expires: number;
};

const MAX_ATTEMPTS = 8;

/** Throws if the gate is or becomes frozen. Safe to call concurrently for one lifecycle. */
export async function recordRootCredential(store: LedgerStore, entry: CredentialEntry): Promise<void> {
  // Shared by all attempts, so that a retry can roll back a row that an earlier attempt created.
  const wrote = { row: false };
  return retryOnConflict(MAX_ATTEMPTS, () => recordOnce(store, entry, wrote));
}

async function recordOnce(store: LedgerStore, entry: CredentialEntry, wrote: { row: boolean }): Promise<void> {
  const { uid: lifecycleUid, credentialId } = entry;
  const gateKey = ledgerKey.gate(lifecycleUid);
  const rowKey = ledgerKey.cred(lifecycleUid, credentialId);
  // `readReservation` is only a check: it throws if the UID is reserved for a service.
  const [gate] = await Promise.all([readGate(store, lifecycleUid), readReservation(store, lifecycleUid)]);
  // Read the row and head after the gate. If a takeover or retirement then changes them, the gate rewrite below fails.
  const [found, head] = await Promise.all([
    readRow(store, "auth", rowKey, CredentialRow),
    readHead(store, entry.principal),
  ]);
  if (gate?.value.state !== "open") {
    if (wrote.row) await rollBackCredential(store, rowKey);
    throw gateClosedError(entry.principal, gate?.value);
  }
  // `stamp` computes the head that names this credential as current (`move` if that is a change). It writes nothing.
  const headUpdate = stepHead(head?.value, { kind: "stamp", lifecycleUid, credentialId });
  if (headUpdate.kind === "refused") {
    if (wrote.row) await rollBackCredential(store, rowKey);
    throw notCurrent(entry.principal, "this is not its current lifecycle");
  }
  const row: CredentialRow = {
    credentialId,
    holderPrincipal: dotForm(entry.principal),
    lifecycleUid,
    sourceChain: ["root"],
    state: "active",
    exp: entry.expires,
  };
  if (found === undefined) await store.create("auth", rowKey, row);
  else if (found.value.state !== "active") throw notCurrent(entry.principal, "the credential is revoked");
  else if (found.value.holderPrincipal !== row.holderPrincipal) {
    throw new CotalError(ErrorCode.FailedPrecondition, "the credential's row names another holder", {
      outcome: Outcome.NotExecuted,
      next: "the row is corrupt; compare it with a backup, or restore the space",
    });
  } else if (found.value.exp < entry.expires) {
    await store.cas("auth", rowKey, { ...found.value, exp: entry.expires }, found.revision);
  }
  // Only a row that this call created may be rolled back. Other bearers use an existing row, and a takeover or
  // retirement will find and revoke it anyway.
  wrote.row ||= found === undefined;
  // Rewrite the gate with the same value. This fails if the gate has changed since it was read.
  try {
    await store.cas("auth", gateKey, gate.value, gate.revision);
  } catch (error) {
    // A full store must not prevent pruning, which uses a recorded key. Any later freeze finds that key's row anyway.
    const isRecorded = found !== undefined && !wrote.row && found.value.exp >= entry.expires;
    if (!isStoreFull(error) || !isRecorded || !USER_NKEY.test(credentialId)) throw error;
    if ((await readGate(store, lifecycleUid))?.revision === gate.revision) return;
    throw error;
  }
  if (headUpdate.kind === "move" && head !== undefined) {
    await store.cas("records", ledgerKey.head(entry.principal), headUpdate.row, head.revision);
  }
}

/** Revokes a row whose gate was frozen while it was being recorded (§13.1). A concurrent change to the row wins. */
export async function rollBackCredential(store: LedgerStore, key: string): Promise<void> {
  const row = await readRow(store, "auth", key, CredentialRow);
  if (row?.value.state !== "active") return;
  await unlessConflict(store.cas("auth", key, { ...row.value, state: "revoked" }, row.revision));
}
