/**
 * Makes the two ledger writes needed before the callout sends a JWT (§13.1): an evidence row for the connection's
 * public nkey, and an update that copies the actor's grant (its actor row) to its ACL row.
 *
 * Invariants
 * 1. The evidence row is create-only, so an nkey that was used before, in any lifecycle, is rejected.
 * 2. A connect never restores permissions that were just removed. It reads the ACL, confirms that the grant is
 *    unchanged, then writes the ACL by compare-and-set. Removing permissions writes the grant and then always the ACL,
 *    so in a race one of the two ACL writes fails and is retried.
 * 3. Every permission change gives the grant a new revision, so the ACL needs updating only once per revision.
 */
import { LRUCache } from "lru-cache";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { readRow } from "../../../shared/identity/server/store.ts";
import { CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { type NatkeyRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { aclOf } from "./acl.ts";
import { readActor } from "./actor-reads.ts";
import type { Authority, BearerCheck, ConnectAttempt, CheckSnapshot } from "./authority-type.ts";
import type { AuthorityDeps } from "./dependencies.ts";
import { claimInbox } from "./inbox-claim.ts";
import { upToEntries } from "../../../shared/core/cache-limit.ts";

type RecordDeps = Pick<AuthorityDeps, "ledger" | "space" | "now">;
/** Concurrent connects of one actor can race to write the same ACL. */
const MAX_ACL_ATTEMPTS = 4;
/** For the cache of the grant revision last copied to each ACL. The TTL ensures that a lost ACL row is rewritten. */
const CACHE_OPTIONS = { ...upToEntries(10_000), ttl: 60_000 };

/** A bearer that passed its check. `snapshot` holds its claims (`act`) and the grant revision that the check read. */
type PassedCheck = Extract<BearerCheck, { ok: true }>;

export function createRecordConnect(deps: RecordDeps): Authority["recordConnect"] {
  const synced = new LRUCache<string, CheckSnapshot["actorRevision"]>(CACHE_OPTIONS);
  const syncIfNeeded = async (checked: PassedCheck): Promise<void> => {
    const { act, actorRevision } = checked.snapshot;
    // A view has none of the actor's channel permissions, so it must not change the actor's read ACL.
    if (act.view !== undefined || synced.get(act.credentialId) === actorRevision) return;
    await syncAcl(deps, checked);
    synced.set(act.credentialId, actorRevision);
  };
  return async (checked, connect) => {
    await Promise.all([recordEvidence(deps, checked, connect), syncIfNeeded(checked)]);
  };
}

async function recordEvidence(
  { ledger, space }: RecordDeps,
  { snapshot }: PassedCheck,
  connect: ConnectAttempt,
): Promise<void> {
  const { owner, actor, lifecycleUid, credentialId, view } = snapshot.act;
  const row: NatkeyRow = {
    v: 1,
    space,
    owner,
    actor,
    lifecycleUid,
    credentialId,
    view: view ?? null,
    connId: connect.connId,
    iat: connect.iat,
    exp: connect.exp,
  };
  if (connect.plainInbox !== undefined) await claimInbox(ledger, connect.plainInbox, row);
  try {
    await ledger.create("auth", actorKey.natkey(connect.userKey), row);
  } catch (error) {
    if (!(error instanceof CotalError) || error.code !== ErrorCode.Conflict) throw error;
    throw notExecuted(ErrorCode.AlreadyExists, "a JWT was already issued to this user key", "connect again");
  }
}

async function syncAcl(deps: RecordDeps, checked: PassedCheck): Promise<void> {
  return retryOnConflict(MAX_ACL_ATTEMPTS, () => syncAclOnce(deps, checked));
}

async function syncAclOnce({ ledger, now }: RecordDeps, { actor, snapshot }: PassedCheck): Promise<void> {
  const who: Principal = { owner: actor.owner, actor: actor.actor };
  const key = ledgerKey.acl(who, actor.lifecycleUid);
  const found = await readRow(ledger, "acl", key, AclRow);
  const wanted = aclOf(actor, snapshot.act.credentialId, now());
  if (found !== undefined && sameAcl(found.value, wanted)) return;
  const row = await readActor(ledger, who);
  if (row?.revision !== snapshot.actorRevision) throw grantChanged(who);
  if (found === undefined) await ledger.create("acl", key, wanted);
  else await ledger.cas("acl", key, wanted, found.revision);
}

function sameAcl(left: AclRow, right: AclRow): boolean {
  const serialise = (row: AclRow) =>
    JSON.stringify([row.name, row.allowSubscribe, row.role, row.capabilities, row.credential]);
  return serialise(left) === serialise(right);
}

function grantChanged(who: Principal): CotalError {
  return notExecuted(
    ErrorCode.Conflict,
    `the grant of ${dotForm(who)} changed while it was connecting`,
    "connect again",
  );
}
