/**
 * Records the credentials that the trust program mints outside the ledger: the operator's first one and its renewals.
 * Every credential must have a ledger row (§13.1), so the trust program lists them in `issued.json`. The auth service
 * polls that file in a space with sign-in, and otherwise the provisioner does.
 *
 * Invariants
 * 1. Credentials listed at startup are recorded before the space is served. Later ones are recorded at the next poll.
 * 2. A restart never revives a retired lifecycle.
 * 3. A credential that cannot be recorded, or an unreadable list, is skipped and reported. Otherwise retiring the
 *    operator would take the whole space down.
 */
import { recordRootCredential } from "./record.ts";
import { mapConcurrent } from "../../../core/async/map-concurrent.ts";
import { createKeyedQueue } from "../../../core/async/keyed-queue.ts";
import { LEDGER_CONCURRENCY, type LedgerStore, createOrRead, readRow } from "../store.ts";
import { CotalError } from "../../../core/contract/errors.ts";
import { dotForm, principal } from "../../../core/contract/principals.ts";
import { AclRow, CredentialRow, GateRow, HeadRow, ledgerKey } from "../../rows/ledger.ts";
import type { IssuedList } from "../../keys/issued.ts";
import { type Holder, activateSelf } from "../lifecycle/daemon-lifecycle.ts";
import { setupCommand } from "../../../core/keys/deployment.ts";

export type SkippedCredential = { readonly principal: string; readonly why: string };

/**
 * Returns a function that records each listed, unexpired credential that this process has not yet recorded. It is
 * idempotent and safe to run in several processes.
 */
export function createBootstrapRecorder(
  ledger: LedgerStore,
  nowSeconds: () => number,
): (read: () => IssuedList) => Promise<SkippedCredential[]> {
  const recorded = new Set<string>();
  return async (read) => {
    const skipped: SkippedCredential[] = [];
    // A principal's credentials are recorded in order, because each rewrites its gate and head.
    const enqueue = createKeyedQueue();
    await mapConcurrent(readList(read, skipped), LEDGER_CONCURRENCY, async (credential) => {
      if (credential.expires <= nowSeconds() || recorded.has(credential.credentialId)) return;
      const name = `${credential.owner}.${credential.actor}`;
      const reason = await enqueue(name, () => recordOne(ledger, credential));
      if (reason === undefined) recorded.add(credential.credentialId);
      else skipped.push({ principal: name, why: reason });
    });
    return skipped;
  };
}

function readList(read: () => IssuedList, skipped: SkippedCredential[]): IssuedList {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof CotalError)) throw error;
    skipped.push({ principal: "all listed principals", why: error.message });
    return [];
  }
}

/** Returns the reason if the credential cannot be recorded. */
async function recordOne(ledger: LedgerStore, issued: IssuedList[number]): Promise<string | undefined> {
  const { owner, actor, uid, credentialId, expires, reads = true } = issued;
  const holder = { principal: principal(owner, actor), uid };
  const reason = await findObstacle(ledger, holder, credentialId);
  if (reason !== undefined) return reason;
  await activateSelf(ledger, holder);
  // The ACL row lets this identity read every channel through the delivery service. It has no inbox (`durables`).
  if (reads) {
    await createOrRead(ledger, "acl", ledgerKey.acl(holder.principal, uid), AclRow, {
      v: 1,
      name: actor,
      allowSubscribe: [">"],
      durables: false,
      credential: credentialId,
      at: Date.now(),
    });
  }
  await recordRootCredential(ledger, { ...holder, credentialId, expires });
  return undefined;
}

/** Checks, before any write, whether the ledger's state rules out this credential or its lifecycle. */
async function findObstacle(
  ledger: LedgerStore,
  { principal: who, uid }: Holder,
  credentialId: string,
): Promise<string | undefined> {
  const gate = await readRow(ledger, "auth", ledgerKey.gate(uid), GateRow);
  if (gate?.value.state === "retired" || (gate?.value.state === "frozen" && gate.value.op.kind !== "activation")) {
    return `its lifecycle was retired; run ${setupCommand()} to create a new one for the operator`;
  }
  const row = await readRow(ledger, "auth", ledgerKey.cred(uid, credentialId), CredentialRow);
  if (row?.value.state === "revoked") {
    return "this credential was revoked; run cotal keys rotate to create a new one for the operator";
  }
  const head = await readRow(ledger, "records", ledgerKey.head(who), HeadRow);
  if (head === undefined || head.value.state === "retired" || head.value.lifecycleUid === uid) return undefined;
  return `another lifecycle of this name is ${head.value.state}; retire it: cotal deprovision ${dotForm(who)}`;
}
