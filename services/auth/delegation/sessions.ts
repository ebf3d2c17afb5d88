/**
 * Opens and closes sessions (§13.6). A single-use session grant is exchanged here for two credentials: one for the caller
 * (`holder`), and one for the manager or the host of a custom endpoint (`serving`).
 *
 * Invariants
 * 1. Creating the session's row uses up its grant. The row becomes `active` by compare-and-set, after both credentials
 *    are recorded, so a session that is closed while it opens returns no credentials.
 * 2. A session stays in `SESSION_LIST` until both credentials are revoked and their connections are confirmed closed.
 *    The sweep uses that list to finish a close that a crash interrupted.
 */
import { isCode, isConflict } from "../../../shared/core/broker/errors.ts";
import { readAnchor } from "../../../shared/delegation/server/anchors.ts";
import { recordDerivedCredential, requireOpenGate } from "../../../shared/identity/server/credentials/derived.ts";
import { revokeRow } from "../../../shared/identity/server/credentials/family.ts";
import {
  type Delegation,
  SESSION_LIST,
  addDelegation,
  connectionNameOf,
  readDelegations,
  removeDelegation,
} from "../../../shared/delegation/server/delegations.ts";
import { readRow } from "../../../shared/identity/server/store.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { CredentialRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { SessionRow } from "../../../shared/delegation/rows.ts";
import type { SessionOpenAnswer, SessionOpenArgs } from "../../../shared/delegation/contract/commands.ts";
import { callerOf } from "../../../shared/delegation/contract/handles.ts";
import { artifactRefused } from "../../../shared/delegation/contract/refusals.ts";
import { MAX_SESSION_SECONDS, type SessionGrant } from "../../../shared/delegation/contract/sessions.ts";
import { CLOCK_TOLERANCE_SECONDS, verifyArtifact } from "../../../shared/delegation/client/artifacts.ts";
import { denied } from "../managed/delegator.ts";
import { retryLedgerConflicts } from "../authority/dependencies.ts";
import { disconnectHolders } from "../authority/disconnect.ts";
import { mayServeSession } from "../authority/session-hosts.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { DelegationDeps } from "./dependencies.ts";
import { requireCredential } from "./parties.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { sessionKey } from "../../../shared/identity/rows/sources.ts";

type FinalState = Exclude<SessionRow["state"], "issuing" | "active">;

const readSession = ({ ledger }: DelegationDeps, key: string) => readRow(ledger, "sessions", key, SessionRow);
const replayed = () => artifactRefused("replayed", "the session grant was already used");

export async function openSession(
  deps: DelegationDeps,
  server: Caller,
  { grant, holderKey, servingKey }: Omit<SessionOpenArgs, "grant"> & { readonly grant: SessionGrant },
): Promise<SessionOpenAnswer> {
  const { ledger } = deps;
  const { sessionId, endpoint, instanceId, epoch, exp } = grant;
  const [holder, source] = [callerOf(grant.holder), sessionKey(sessionId)];
  await verifyGrant(deps, grant);
  if ((await readSession(deps, source)) !== undefined) throw replayed();
  await assertPartiesCurrent(deps, grant, server);
  const countedAs = endpoint === EndpointName.Manager ? {} : { endpointOwner: server.principal.owner };
  await retryLedgerConflicts(deps, () =>
    addDelegation(ledger, SESSION_LIST, { source, holder: holder.uid, issuers: [server.uid], exp, ...countedAs }),
  );
  const row: SessionRow = {
    sessionId,
    endpoint,
    serving: { instanceId, epoch },
    holder: { ...holder.principal, lifecycleUid: holder.uid },
    credentials: { holder: holderKey, serving: servingKey },
    revoked: { holder: false, serving: false },
    state: "issuing",
    exp,
    grantSig: grant.sig,
  };
  const revision = await deps.writeSession(row).catch((thrown: unknown) => {
    throw isConflict(thrown) ? replayed() : thrown;
  });
  for (const [{ principal, uid }, credentialId] of [
    [holder, holderKey],
    [server, servingKey],
  ] as const) {
    await retryLedgerConflicts(deps, () =>
      recordDerivedCredential(ledger, { principal, uid, credentialId, expires: exp, handles: [], sessionId }),
    );
  }
  await assertPartiesCurrent(deps, grant, server);
  await deps.writeSession({ ...row, state: "active" }, revision);
  // Each side connects with its own nkey and a sentinel JWT that tells the callout which credential row to check.
  return { holder: deps.sentinel(holder, holderKey, exp), serving: deps.sentinel(server, servingKey, exp) };
}

async function verifyGrant({ space, ledger, now }: DelegationDeps, grant: SessionGrant): Promise<void> {
  const { keyId } = grant.issuer;
  const [what, at] = ["the session grant", now() / 1000];
  verifyArtifact(grant, await readAnchor(ledger, keyId), {
    what,
    space,
    keyId,
    role: "sessions",
    names: [grant.endpoint],
    at,
  });
  if (grant.exp <= at) throw artifactRefused("expired", `${what} has expired`);
  if (grant.exp > at + MAX_SESSION_SECONDS + CLOCK_TOLERANCE_SECONDS)
    throw artifactRefused("malformed", `${what} lasts over ${MAX_SESSION_SECONDS} seconds`);
}

async function assertPartiesCurrent(deps: DelegationDeps, grant: SessionGrant, server: Caller): Promise<void> {
  const holder = callerOf(grant.holder);
  await Promise.all([holder, server].map(({ principal, uid }) => requireOpenGate(deps.ledger, principal, uid)));
  if ((await readHead(deps.ledger, holder.principal))?.value.processEpoch !== grant.holder.epoch) {
    throw artifactRefused("expired", "the session grant's holder has restarted");
  }
  if (await mayServeSession(deps, holder.principal.owner, grant)) return;
  const instance = grant.endpoint === EndpointName.Manager ? "the agent's manager" : grant.endpoint;
  throw notExecuted(ErrorCode.Unavailable, `${instance} is starting or has restarted`, "try again shortly");
}

/**
 * Either party or the operator may close a session. Does nothing if the session is unknown or already closed, or if
 * `servedBy` is given and another instance serves the session.
 */
export async function closeSession(
  deps: DelegationDeps,
  { principal, uid }: Caller,
  sessionId: string,
  servedBy?: string,
): Promise<void> {
  const entry = (await readDelegations(deps.ledger, SESSION_LIST)).find(
    ({ source }) => source === sessionKey(sessionId),
  );
  if (entry === undefined) return;
  if (servedBy !== undefined && (await readSession(deps, entry.source))?.value.serving.instanceId !== servedBy) return;
  if (![entry.holder, ...entry.issuers].includes(uid) && !deps.isReservedOwner(principal.owner)) {
    throw denied("the session belongs to someone else", "ask the operator to close it");
  }
  await finish(deps, entry, (await dueState(deps, entry)) ?? "closed");
}

/** Closes the sessions that have expired, lost a party, or were left half closed. Returns the errors. */
export async function sweepSessions(deps: DelegationDeps): Promise<unknown[]> {
  const sweep = async (entry: Delegation): Promise<void> => {
    const state = await dueState(deps, entry);
    if (state !== undefined) await finish(deps, entry, state);
  };
  const results = await Promise.allSettled((await readDelegations(deps.ledger, SESSION_LIST)).map(sweep));
  return results.flatMap((result): unknown => (result.status === "rejected" ? result.reason : []));
}

/**
 * Returns the final state of a session that must be closed, or `undefined` if it may stay open. `superseded` means that
 * either side's credential is no longer valid, or that the instance may no longer serve the session.
 */
async function dueState(deps: DelegationDeps, entry: Delegation): Promise<FinalState | undefined> {
  if (entry.exp * 1000 <= deps.now()) return "expired";
  const row = (await readSession(deps, entry.source))?.value;
  if (row === undefined || row.state === "issuing") return undefined;
  if (row.state !== "active") return row.state;
  const head = (await readHead(deps.ledger, row.holder))?.value;
  if (head?.state !== "active" || head.lifecycleUid !== entry.holder) return "retired";
  try {
    await Promise.all(credentialsOf(entry, row).map(([uid, id]) => requireCredential(deps.ledger, uid, id)));
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.Expired)) return "superseded";
    throw thrown;
  }
  const instance = { endpoint: row.endpoint, ...row.serving };
  return (await mayServeSession(deps, row.holder.owner, instance)) ? undefined : "superseded";
}

const credentialsOf = (
  { holder, issuers }: Delegation,
  { credentials }: SessionRow,
): (readonly [uid: string, id: string])[] => [
  [holder, credentials.holder],
  ...issuers.map((uid) => [uid, credentials.serving] as const),
];

async function finish(deps: DelegationDeps, entry: Delegation, state: FinalState): Promise<void> {
  const { ledger } = deps;
  const { source } = entry;
  const row = await updateSession(deps, source, (found) =>
    found.state === "issuing" || found.state === "active" ? { ...found, state } : found,
  );
  // `openSession` lists a session before it creates the row, so keep an entry without a row until it expires.
  if (row === undefined && state !== "expired") return;
  for (const [uid, id] of row === undefined ? [] : credentialsOf(entry, row)) {
    const key = ledgerKey.cred(uid, id);
    if ((await readRow(ledger, "auth", key, CredentialRow))?.value.sourceChain.includes(source))
      await revokeRow(ledger, key, uid);
  }
  await disconnectHolders(deps, [connectionNameOf(source)]);
  await updateSession(deps, source, (found) => ({ ...found, revoked: { holder: true, serving: true } }));
  await retryLedgerConflicts(deps, () => removeDelegation(ledger, SESSION_LIST, source));
}

function updateSession(
  deps: DelegationDeps,
  key: string,
  change: (row: SessionRow) => SessionRow,
): Promise<SessionRow | undefined> {
  return retryLedgerConflicts(deps, async () => {
    const found = await readSession(deps, key);
    if (found === undefined) return undefined;
    const row = change(found.value);
    if (row !== found.value) await deps.writeSession(row, found.revision);
    return row;
  });
}
