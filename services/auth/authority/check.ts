/**
 * Checks a verified bearer token against the ledger to decide whether it may connect (§10). `check` runs before the
 * connection's JWT is minted, and `recheck` just before it is sent. An unreadable ledger denies the connection.
 *
 * Invariants
 * 1. `check` needs four rows to agree with the token. The actor row (the grant) and the head are active and have its
 *    lifecycle UID. Its root credential is the one named in the head, and is active, unexpired and this actor's. The
 *    gate is open.
 * 2. `recheck` normally only compares the revisions of the rows that `check` read from the auth bucket (§13.1). That is
 *    enough because a retirement writes to that bucket first. It repeats the whole check if a revision differs, or if
 *    the token has a view, since views also depend on other buckets.
 * 3. A UID that is reserved for a separately managed service is rejected (`readReservation` throws). A UID with any
 *    other reservation row is "ordinary". Reservations are permanent, so ordinary UIDs are cached.
 * 4. The endpoint commands that the grant allows are looked up last. If an endpoint registers after that, the actor
 *    stays connected and gets its commands at the next connect.
 */
import { LRUCache } from "lru-cache";
import { resolveCapabilities } from "../../../shared/identity/server/capabilities.ts";
import { readReservation } from "../../../shared/identity/server/lifecycle/reservation.ts";
import { type LedgerStore, type RawRow, readRow } from "../../../shared/identity/server/store.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import {
  CHAT_ACTOR,
  LIFECYCLE_UID,
  PRINCIPAL_TOKEN,
  ROOT_CREDENTIAL_ID,
} from "../../../shared/core/contract/grammar.ts";
import { type Principal, dotForm, samePrincipal } from "../../../shared/core/contract/principals.ts";
import type { ActorRow } from "../../../shared/identity/rows/actors.ts";
import { CredentialRow, GateRow, HeadRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { delegationViolation, readActor } from "./actor-reads.ts";
import type {
  Authority,
  BearerAct,
  BearerCheck,
  AllowedCommands,
  AuthRejection,
  CheckSnapshot,
} from "./authority-type.ts";
import { readChatGrant } from "./chat/check-chat.ts";
import { type ViewDeps, viewRefusal } from "./views.ts";
import { directCommands, inheritedCommands } from "../../../shared/user-services/server/access.ts";
import { upToEntries } from "../../../shared/core/cache-limit.ts";

type CheckDeps = ViewDeps;

const MAX_CACHED_UIDS = 10_000;

const reject = (code: ErrorCode, reason: string): AuthRejection => ({ ok: false, code, reason });

export function createCheck(deps: CheckDeps): Pick<Authority, "check" | "recheck"> {
  const ordinaryUids = new LRUCache<string, true>(upToEntries(MAX_CACHED_UIDS));
  const assertOrdinaryUid = async (uid: string): Promise<void> => {
    if (ordinaryUids.has(uid)) return;
    if ((await readReservation(deps.ledger, uid)) !== undefined) ordinaryUids.set(uid, true);
  };
  const check = async (act: BearerAct): Promise<BearerCheck> => {
    try {
      return await decide(deps, act, assertOrdinaryUid);
    } catch (error) {
      if (!(error instanceof CotalError)) throw error;
      // A corrupt row or unreachable broker denies the connection.
      return reject(error.code, error.message);
    }
  };
  return {
    check,
    recheck: async (snapshot) => {
      if (snapshot.act.view === undefined && (await isUnchanged(deps.ledger, snapshot))) return { ok: true };
      const rechecked = await check(snapshot.act);
      if (!rechecked.ok) return rechecked;
      // The JWT was minted from this revision of the actor row.
      if (rechecked.snapshot.actorRevision === snapshot.actorRevision) return { ok: true };
      const { owner, actor } = snapshot.act;
      return reject(ErrorCode.Conflict, `the grant of ${owner}.${actor} changed while it was connecting`);
    },
  };
}

async function isUnchanged(ledger: LedgerStore, { rows }: CheckSnapshot): Promise<boolean> {
  try {
    const unchanged = await Promise.all(
      rows.map(async ({ key, revision }) => revisionOf(await ledger.read("auth", key)) === revision),
    );
    return unchanged.every(Boolean);
  } catch (error) {
    // Fall back to the full check, which reports the error.
    if (error instanceof CotalError) return false;
    throw error;
  }
}

const revisionOf = (raw: RawRow): number | undefined => (raw.kind === "value" ? raw.revision : undefined);

/** Wraps the ledger to record the revision of every auth bucket row that is read. */
function recordReads(ledger: LedgerStore): { readonly ledger: LedgerStore; readonly rows: CheckSnapshot["rows"] } {
  const rows: CheckSnapshot["rows"][number][] = [];
  const read: LedgerStore["read"] = async (bucket, key) => {
    const raw = await ledger.read(bucket, key);
    if (bucket === "auth") rows.push({ key, revision: revisionOf(raw) });
    return raw;
  };
  return { ledger: { ...ledger, read }, rows };
}

async function decide(
  baseDeps: CheckDeps,
  act: BearerAct,
  assertOrdinaryUid: (uid: string) => Promise<void>,
): Promise<BearerCheck> {
  const { ledger, rows } = recordReads(baseDeps.ledger);
  const deps = { ...baseDeps, ledger };
  const { now } = deps;
  const { owner, actor, lifecycleUid: uid, credentialId } = act;
  const valid =
    PRINCIPAL_TOKEN.test(owner) &&
    PRINCIPAL_TOKEN.test(actor) &&
    LIFECYCLE_UID.test(uid) &&
    ROOT_CREDENTIAL_ID.test(credentialId);
  // These claims become parts of keys. One that contains a dot could address another actor's row.
  if (!valid) return reject(ErrorCode.Unauthenticated, "the bearer's identity claims are malformed");
  const who = { owner, actor };
  const [row, root, head, gate, direct] = await Promise.all([
    CHAT_ACTOR.test(actor) ? readChatGrant(deps, act) : readActor(ledger, who),
    readRow(ledger, "auth", ledgerKey.cred(uid, credentialId), CredentialRow),
    readRow(ledger, "records", ledgerKey.head(who), HeadRow),
    readRow(ledger, "auth", ledgerKey.gate(uid), GateRow),
    directCommands(ledger, uid),
    assertOrdinaryUid(uid),
  ]);
  const rejection =
    checkActor(row?.value, who, uid) ??
    checkHead(head?.value, who, act) ??
    checkRoot(root?.value, who, act, Math.floor(now() / 1000)) ??
    checkGate(gate?.value, who);
  if (rejection !== undefined) return rejection;
  if (row === undefined || root === undefined)
    return reject(ErrorCode.PermissionDenied, "the actor is not in the ledger");
  const violation = await delegationViolation(ledger, row.value);
  if (violation !== undefined)
    return reject(ErrorCode.PermissionDenied, `${dotForm(who)} may not connect: ${violation}`);
  const viewRejection = await viewRefusal(deps, act, row.value);
  if (viewRejection !== undefined) return viewRejection;
  const allowed = await allowedCommands(deps, act, row.value);
  const ofServices = [...direct, ...(await inheritedCommands(ledger, row.value))];
  const serviceCommands = ofServices.length === 0 ? undefined : ofServices;
  const snapshot = { act, actorRevision: row.revision, rows };
  return { ok: true, actor: row.value, allowed, serviceCommands, rootExpires: root.value.exp, snapshot };
}

const NO_COMMANDS: AllowedCommands = { commands: [], serves: false };

/** An endpoint that is not registered yet contributes no commands until the first connect after it registers. */
async function allowedCommands({ ledger }: CheckDeps, act: BearerAct, row: ActorRow): Promise<AllowedCommands> {
  if (act.view !== undefined) return NO_COMMANDS;
  const { commands, serves } = await resolveCapabilities(ledger, row.capabilities);
  return { commands, serves };
}

function checkActor(row: ActorRow | undefined, who: Principal, uid: string): AuthRejection | undefined {
  if (row === undefined) return reject(ErrorCode.PermissionDenied, `${dotForm(who)} has no grant in this space`);
  if (row.state !== "active") return reject(ErrorCode.PermissionDenied, `the grant of ${dotForm(who)} is revoked`);
  if (row.lifecycleUid === uid) return undefined;
  return reject(ErrorCode.Expired, `the bearer belongs to an earlier lifecycle of ${dotForm(who)}`);
}

function checkHead(head: HeadRow | undefined, who: Principal, act: BearerAct): AuthRejection | undefined {
  if (head === undefined) return reject(ErrorCode.FailedPrecondition, `${dotForm(who)} has no lifecycle`);
  if (!samePrincipal(head, who)) {
    return reject(ErrorCode.FailedPrecondition, `the lifecycle head of ${dotForm(who)} names another alias`);
  }
  if (head.state !== "active" || head.lifecycleUid !== act.lifecycleUid) {
    return reject(ErrorCode.Expired, `the lifecycle of ${dotForm(who)} was retired or replaced`);
  }
  if (head.currentCredentialId === act.credentialId) return undefined;
  return reject(ErrorCode.Expired, `the root credential of ${dotForm(who)} was replaced`);
}

function checkRoot(
  row: CredentialRow | undefined,
  who: Principal,
  act: BearerAct,
  seconds: number,
): AuthRejection | undefined {
  if (row === undefined)
    return reject(ErrorCode.Unauthenticated, `the root credential of ${dotForm(who)} is not in the ledger`);
  const bound =
    row.credentialId === act.credentialId &&
    row.lifecycleUid === act.lifecycleUid &&
    row.holderPrincipal === dotForm(who);
  if (!bound) return reject(ErrorCode.Unauthenticated, `the root credential does not belong to ${dotForm(who)}`);
  if (row.state !== "active")
    return reject(ErrorCode.PermissionDenied, `the root credential of ${dotForm(who)} is revoked`);
  if (row.exp > seconds) return undefined;
  return reject(ErrorCode.Expired, `the root credential of ${dotForm(who)} has expired`);
}

function checkGate(gate: GateRow | undefined, who: Principal): AuthRejection | undefined {
  if (gate?.state === "open") return undefined;
  const reason = gate === undefined ? "is missing" : `is ${gate.state} (${gate.op.kind} ${gate.op.opId})`;
  return reject(ErrorCode.FailedPrecondition, `the issuance gate of ${dotForm(who)} ${reason}`);
}
