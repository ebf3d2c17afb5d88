/**
 * Records and revokes credentials that were obtained with handles or for a session (§13.1). A credential's row lists
 * those sources (its lineage), so that revoking any of them revokes it too. Like a lifecycle, each handle has a gate
 * row, which a revocation freezes before it looks for credentials.
 *
 * Steps: read the gates, write the credential row, index it under each handle, then rewrite each handle's gate and
 * finally the lifecycle's gate by compare-and-set. Only then may the credential be handed out.
 *
 * Invariants
 * 1. The gates are rewritten unchanged, only to detect a concurrent revocation. If one froze a gate first, the rewrite
 *    fails and the new credential is revoked here. A later revocation finds the credential's row and revokes it.
 * 2. A credential's lineage never changes. An existing row with a different one is an error.
 */
import { mapConcurrent } from "../../../core/async/map-concurrent.ts";
import { isConflict } from "../../../core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../core/contract/errors.ts";
import { type Principal, dotForm } from "../../../core/contract/principals.ts";
import { CredentialRow, type GateRow, ledgerKey } from "../../rows/ledger.ts";
import {
  type HandleSource,
  SourceGateRow,
  SourceIndexRow,
  handleEntry,
  parseSourceIndexKey,
  sourceKey,
  sessionKey,
} from "../../rows/sources.ts";
import { notCurrent } from "../lifecycle/activation.ts";
import { revokeRow } from "./family.ts";
import { rollBackCredential } from "./record.ts";
import { applyLedgerTransition, readGate, readHead } from "../transitions.ts";
import { readReservation } from "../lifecycle/reservation.ts";
import { type LedgerStore, type Row, LEDGER_CONCURRENCY, corrupt, createOrRead, readRow, putRow } from "../store.ts";

export type DerivedEntry = {
  readonly principal: Principal;
  readonly uid: string;
  readonly credentialId: string;
  /** Unix seconds. */
  readonly expires: number;
  /** Every handle in the delegation chain, including the last. */
  readonly handles: readonly HandleSource[];
  /** Identifies the endpoint session (a two-way stream, §13.6) that the credential belongs to. */
  readonly sessionId?: string;
};

const MAX_ATTEMPTS = 8;

/**
 * Idempotent. Throws `failed-precondition` if the lifecycle is not current or its gate is not open, and `expired` if a
 * handle is revoked.
 */
export async function recordDerivedCredential(store: LedgerStore, entry: DerivedEntry): Promise<void> {
  const wrote = { row: false };
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await recordOnce(store, entry, wrote);
    } catch (error) {
      if (isConflict(error) && attempt < MAX_ATTEMPTS) continue;
      if (wrote.row && isFinalRejection(error)) await rollBackCredential(store, keyOf(entry));
      throw error;
    }
  }
}

/** True for a closed gate or a revoked handle. A lost race or a broker timeout can still be retried. */
const isFinalRejection = (error: unknown): boolean =>
  error instanceof CotalError && (error.code === ErrorCode.FailedPrecondition || error.code === ErrorCode.Expired);

const keyOf = ({ uid, credentialId }: DerivedEntry): string => ledgerKey.cred(uid, credentialId);

async function recordOnce(store: LedgerStore, entry: DerivedEntry, wrote: { row: boolean }): Promise<void> {
  const { handles, uid, credentialId, principal } = entry;
  const [gate, handleGates] = await Promise.all([
    requireOpenGate(store, principal, uid),
    Promise.all(handles.map((handle) => requireLiveHandle(store, handle))),
  ]);
  const row: CredentialRow = {
    credentialId,
    holderPrincipal: dotForm(principal),
    lifecycleUid: uid,
    sourceChain: lineageOf(entry),
    state: "active",
    exp: entry.expires,
  };
  const found = await createOrRead(store, "auth", keyOf(entry), CredentialRow, row);
  wrote.row ||= found.created;
  if (found.value.state !== "active") throw notCurrent(principal, "the credential is revoked");
  if (!isSameLineage(found.value, row)) throw lineageMismatch(keyOf(entry));
  if (found.value.exp < row.exp) await store.cas("auth", keyOf(entry), row, found.revision);
  await Promise.all(
    handles.map(({ issuerKeyId, id }) => {
      const index = { v: 1, issuerKeyId, id, lifecycleUid: uid, credentialId } as const;
      return createOrRead(store, "auth", sourceKey.index(index, uid, credentialId), SourceIndexRow, index);
    }),
  );
  await Promise.all(
    handles.map((handle, at) => putRow(store, "auth", sourceKey.gate(handle), { state: "open" }, handleGates[at])),
  );
  await store.cas("auth", ledgerKey.gate(uid), gate.value, gate.revision);
}

/**
 * Revokes a handle and the credentials obtained with it or its descendants. The caller must then disconnect their
 * holders. A retry also returns the credentials that were revoked earlier, because those may still be connected.
 */
export async function revokeHandle(store: LedgerStore, handle: HandleSource): Promise<readonly CredentialRow[]> {
  const gateKey = sourceKey.gate(handle);
  await applyLedgerTransition<SourceGateRow>(
    () => readRow(store, "auth", gateKey, SourceGateRow),
    (gate) => (gate?.state === "frozen" ? { kind: "done" } : { kind: "move", row: { state: "frozen" } }),
    (row, found) => putRow(store, "auth", gateKey, row, found),
  );
  return mapConcurrent(await store.keys("auth", sourceKey.indexOf(handle)), LEDGER_CONCURRENCY, (key) => {
    const entry = parseSourceIndexKey(handle, key);
    if (entry === undefined) throw corrupt(key, "does not match its index");
    return revokeRow(store, ledgerKey.cred(entry.uid, entry.credentialId), entry.uid);
  });
}

function lineageOf({ handles, sessionId }: DerivedEntry): string[] {
  const chain = [...handles.map(handleEntry), ...(sessionId === undefined ? [] : [sessionKey(sessionId)])];
  return chain.length === 0 ? ["root"] : chain;
}

function isSameLineage(left: CredentialRow, right: CredentialRow): boolean {
  const serialise = ({ holderPrincipal, lifecycleUid, sourceChain }: CredentialRow) =>
    JSON.stringify([holderPrincipal, lifecycleUid, sourceChain]);
  return serialise(left) === serialise(right);
}

/**
 * Returns the gate, or throws unless it is open and its lifecycle is current. The head is read second because
 * operations freeze the gate before they change the head.
 */
export async function requireOpenGate(
  store: Pick<LedgerStore, "read">,
  who: Principal,
  uid: string,
): Promise<Row<GateRow>> {
  // The reservation is read only as a check: it throws if the row is corrupt or the UID belongs to a service.
  const [gate] = await Promise.all([readGate(store, uid), readReservation(store, uid)]);
  const head = await readHead(store, who);
  if (gate?.value.state !== "open") throw notCurrent(who, "its issuance gate is not open");
  if (head?.value.state !== "active" || head.value.lifecycleUid !== uid) {
    throw notCurrent(who, "this is not its current lifecycle");
  }
  return gate;
}

/** Returns a handle's gate, or `undefined` if no credential has used it yet. Throws `expired` if it is revoked. */
export async function requireLiveHandle(
  store: Pick<LedgerStore, "read">,
  handle: HandleSource,
): Promise<Row<SourceGateRow> | undefined> {
  const gate = await readRow(store, "auth", sourceKey.gate(handle), SourceGateRow);
  if (gate?.value.state !== "frozen") return gate;
  throw new CotalError(ErrorCode.Expired, `the handle ${handle.id} of ${handle.issuerKeyId} is revoked`, {
    outcome: Outcome.NotExecuted,
    next: "ask the issuer for a new handle",
  });
}

function lineageMismatch(key: string): CotalError {
  return notExecuted(ErrorCode.AlreadyExists, `the ledger row ${key} has a different lineage`, "generate a new key");
}
