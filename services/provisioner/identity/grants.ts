/**
 * Stores the grants of minted agents, in the rows that a space with sign-in uses. The auth service checks every login
 * of a managed agent or a run against its parent's row, so revoking that row shuts them out.
 *
 * Invariants
 * 1. A row is read, then the head, and then the row is written by compare-and-set. A delayed write therefore cannot
 *    replace the row of a later lifecycle.
 * 2. A revocation always leaves a row, so a delayed mint cannot create an active one afterwards.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm, principal } from "../../../shared/core/contract/principals.ts";
import { delegatedConnections } from "../../../shared/delegation/server/delegations.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { runGrantKey } from "../../../shared/identity/rows/runs.ts";
import { LEDGER_CONCURRENCY, type LedgerStore, putRow, readRow } from "../../../shared/identity/server/store.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import type { Authority } from "../context.ts";

const MAX_ATTEMPTS = 8;

const readGrant = (ledger: LedgerStore, who: Principal) => readRow(ledger, "auth", actorKey.actor(who), ActorRow);

/** Throws if the name belongs to a managed agent or a run, whose lifecycle the auth service manages. */
export async function assertNotManaged(ledger: LedgerStore, who: Principal): Promise<void> {
  const [grant, head, run] = await Promise.all([
    readGrant(ledger, who),
    readHead(ledger, who),
    ledger.read("auth", runGrantKey(who.actor)),
  ]);
  if (run.kind === "value") {
    throw notExecuted(ErrorCode.Conflict, `${dotForm(who)} is a workflow run`, "end it with cotal run cancel");
  }
  if (grant?.value.kind !== "managed") return;
  const { state, lifecycleUid } = grant.value;
  const isRetiring = head?.value.lifecycleUid === lifecycleUid && head.value.state !== "retired";
  if (state === "revoked" && !isRetiring) return;
  throw notExecuted(ErrorCode.Conflict, `${dotForm(who)} is a managed agent`, "remove it with cotal despawn");
}

/** Does nothing if the lifecycle is being retired, in which case the mint fails at its gate. */
export async function storeGrant(authority: Authority, grant: ActorRow): Promise<void> {
  const { ledger } = authority;
  const isReplaced = await retryOnConflict(MAX_ATTEMPTS, async () => {
    const found = await readGrant(ledger, grant);
    const head = (await readHead(ledger, grant))?.value;
    if (head?.state !== "active" || head.lifecycleUid !== grant.lifecycleUid) return false;
    const own = found?.value.lifecycleUid === grant.lifecycleUid ? found.value : undefined;
    if (own?.state === "revoked") return false;
    if (own !== undefined && canonicalDigest({ ...own, at: grant.at }) === canonicalDigest(grant)) return false;
    await putRow(ledger, "auth", actorKey.actor(grant), grant, found);
    return own !== undefined;
  });
  // The first mint after a restore can narrow a grant. Agents that it still covers connect again.
  if (isReplaced) await disconnectDelegates(authority, grant.owner, grant.lifecycleUid);
}

export async function revokeGrant(ledger: LedgerStore, who: Principal, uid: string, at: number): Promise<void> {
  await retryOnConflict(MAX_ATTEMPTS, async () => {
    const found = await readGrant(ledger, who);
    const head = (await readHead(ledger, who))?.value;
    if (head?.state !== "retiring" || head.lifecycleUid !== uid) return;
    const own = found?.value.lifecycleUid === uid ? found.value : undefined;
    if (own?.state === "revoked") return;
    const revoked: ActorRow = { ...(own ?? emptyGrant(who, uid)), state: "revoked", at };
    await putRow(ledger, "auth", actorKey.actor(who), revoked, found);
  });
}

function emptyGrant({ owner, actor }: Principal, lifecycleUid: string): Omit<ActorRow, "state" | "at"> {
  const permissions = { allowSubscribe: [], allowPublish: [], capabilities: [] };
  return { v: 1, owner, actor, lifecycleUid, kind: "interactive", name: actor, ...permissions };
}

/**
 * Closes the connections of the agents that descend from a lifecycle, and the attach sessions of them all. Returns
 * whether that is confirmed.
 */
export async function disconnectDelegates(authority: Authority, owner: string, uid: string): Promise<boolean> {
  const { ledger, endConnections } = authority;
  const agents = descendantsOf(await activeGrants(ledger, owner), uid);
  const uids = [uid, ...agents.map(({ lifecycleUid }) => lifecycleUid)];
  const sessions = await mapConcurrent(uids, LEDGER_CONCURRENCY, (each) => delegatedConnections(ledger, each));
  const holders = [...agents.map(({ actor }) => principal(owner, actor)), ...sessions.flat()];
  return (await Promise.all(holders.map((holder) => endConnections(holder)))).every(Boolean);
}

/** Leaves out a damaged row, with which nobody can log in. */
async function activeGrants(ledger: LedgerStore, owner: string): Promise<ActorRow[]> {
  const keys = await ledger.keys("auth", actorKey.actorsOf(owner));
  const rows = await mapConcurrent(keys, LEDGER_CONCURRENCY, (key) => ledger.read("auth", key));
  return rows
    .flatMap((raw) => (raw.kind === "value" ? (ActorRow.safeParse(raw.value).data ?? []) : []))
    .filter(({ state }) => state === "active");
}

function descendantsOf(grants: readonly ActorRow[], uid: string): ActorRow[] {
  const children = grants.filter(({ parent }) => parent?.lifecycleUid === uid);
  return children.flatMap((child) => [child, ...descendantsOf(grants, child.lifecycleUid)]);
}
