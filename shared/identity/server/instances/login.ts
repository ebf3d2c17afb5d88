/**
 * Records which actor hosts an endpoint instance, so that revoking the actor also shuts out the instance (§13.1).
 * There are two rows: the login row describes the instance's latest credential, and an index row lists the instance
 * under its host.
 *
 * Invariants
 * 1. The rows are written before the credential row, and authorise nothing without it.
 * 2. The host's gate is read after they are written. A retirement freezes that gate before it lists the instances, so
 *    either it finds the rows or no credential is handed out.
 */
import { mapConcurrent } from "../../../core/async/map-concurrent.ts";
import { retryOnConflict } from "../../../core/broker/errors.ts";
import { dotForm } from "../../../core/contract/principals.ts";
import { EndpointCredentialRow, EndpointGateRow, endpointKey, instancePrincipal } from "../../rows/endpoints.ts";
import { type InstanceLogin, InstanceLoginRow, loginKey } from "../../rows/logins.ts";
import { gateClosedError } from "../lifecycle/activation.ts";
import { LEDGER_CONCURRENCY, type LedgerStore, readRow } from "../store.ts";
import { readGate, readHead } from "../transitions.ts";
import { instanceReplacedError, startedCurrentEpoch } from "./keys.ts";

const MAX_ATTEMPTS = 8;
const CLOCK_SKEW_SECONDS = 60;

/**
 * How the broker checks the instance's JWT. It accepts a `direct` one by itself, so revoking that one in the ledger
 * does not stop it from connecting. For a `callout` one, it asks the auth service at every connect.
 */
type Admission = "direct" | "callout";

export const readLogin = (ledger: LedgerStore, instanceId: string) =>
  readRow(ledger, "auth", loginKey.instance(instanceId), InstanceLoginRow);

/** Writes both rows. Throws `expired` unless `login.userKey` started the instance's current epoch. */
export async function recordLogin(ledger: LedgerStore, login: InstanceLogin, admission: Admission): Promise<void> {
  await retryOnConflict(MAX_ATTEMPTS, () => writeRows(ledger, login, admission));
  // An instance that needs no host is listed as its own, and has no host gate to check.
  if (login.host.uid === login.instanceId) return;
  const gate = (await readGate(ledger, login.host.uid))?.value;
  if (gate?.state !== "open") throw gateClosedError(login.host, gate);
}

async function writeRows(ledger: LedgerStore, login: InstanceLogin, admission: Admission): Promise<void> {
  const { endpoint, instanceId, userKey, host } = login;
  const indexKey = loginKey.hosted(host.uid, instanceId);
  // Read the login before the instance's gate, so that the compare-and-set cannot overwrite a successor's row.
  const found = await readLogin(ledger, instanceId);
  const [gate, credential, head, index] = await Promise.all([
    readRow(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow),
    readRow(ledger, "auth", endpointKey.cred(endpoint, instanceId, userKey), EndpointCredentialRow),
    readHead(ledger, host),
    ledger.read("auth", indexKey),
  ]);
  const previous = found?.value.epoch === login.epoch ? found.value : undefined;
  const isCurrent = isOpenFor(gate?.value, login) && (await startedCurrentEpoch({ ledger }, gate.value, login));
  if (!isCurrent || (previous !== undefined && previous.host.uid !== host.uid)) {
    throw instanceReplacedError(endpoint, instanceId);
  }
  const expires = Math.max(login.expires, previous?.expires ?? 0);
  // A `direct` JWT that this key got earlier stays usable, so the new row keeps its expiry.
  const earlierDirect = credential === undefined ? 0 : directExpiry(credential.value, previous);
  const row: InstanceLoginRow = {
    v: 1,
    ...login,
    expires,
    hostCredentialId: head?.value.currentCredentialId ?? "",
    directExpires: Math.max(earlierDirect, admission === "direct" ? expires : 0),
  };
  if (index.kind === "absent") await ledger.create("auth", indexKey, { v: 1 });
  const key = loginKey.instance(instanceId);
  await (found === undefined ? ledger.create("auth", key, row) : ledger.cas("auth", key, row, found.revision));
}

export function isOpenFor(gate: EndpointGateRow | undefined, login: InstanceLogin): gate is EndpointGateRow {
  const holder = dotForm(instancePrincipal(login.host.owner, login.instanceId));
  return gate?.state === "open" && gate.processEpoch === login.epoch && gate.principal === holder;
}

/** Until when the credential works even if it is revoked, in Unix seconds. 0 if revocation takes effect at once. */
export function directExpiry(credential: EndpointCredentialRow, login: InstanceLoginRow | undefined): number {
  if (login === undefined) return credential.exp;
  // The takeover that ended this credential's epoch has already waited for it to expire.
  if (credential.processEpoch < login.epoch) return 0;
  // A credential that the login row does not describe may be one that connects directly.
  const isDescribed = credential.credentialId === login.userKey && credential.exp <= login.expires;
  return isDescribed ? login.directExpires : credential.exp;
}

/** The unexpired credentials of the instances that a lifecycle hosts. `now` is in epoch milliseconds. */
export async function hostedLogins(ledger: LedgerStore, hostUid: string, now: number): Promise<InstanceLoginRow[]> {
  const keys = await ledger.keys("auth", loginKey.hosted(hostUid, "*"));
  const rows = await mapConcurrent(keys, LEDGER_CONCURRENCY, (key) => readLogin(ledger, key.split(".").at(-1) ?? ""));
  return rows.flatMap((row) =>
    row?.value.host.uid === hostUid && row.value.expires + CLOCK_SKEW_SECONDS > now / 1000 ? [row.value] : [],
  );
}
