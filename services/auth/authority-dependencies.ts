/** Implements the authority's dependencies (`authority/dependencies.ts`) with broker connections and keys. */
import { pollInterval } from "../../shared/core/async/timings.ts";
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { ensureLifecycleDurables, ensureRoleQueue } from "../../shared/messaging/server/lifecycle-durables.ts";
import {
  frontiersOf,
  removeLifecycleResources,
  removeReadList,
} from "../../shared/messaging/server/lifecycle-cleanup.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import type { Writer } from "../../shared/core/broker/storage/write.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import type { Holder } from "../../shared/identity/server/lifecycle/daemon-lifecycle.ts";
import { resolveCapabilities } from "../../shared/identity/server/capabilities.ts";
import type { LedgerStore } from "../../shared/identity/server/store.ts";
import { createKeyedQueue } from "../../shared/core/async/keyed-queue.ts";
import { type Principal, generateNonce } from "../../shared/core/contract/principals.ts";
import type { ConnectionLimits } from "../../shared/core/contract/space-settings.ts";
import type { ActorRow } from "../../shared/identity/rows/actors.ts";
import { chatKey } from "../../shared/identity/rows/chat-sessions.ts";
import { inboxKey } from "../../shared/identity/rows/inboxes.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { systemOwner } from "../../shared/identity/keys/owner.ts";
import type { AuthKeys } from "./keys.ts";
import type { RunDeps } from "./managed/runs.ts";
import type { ChatDeps } from "./authority/chat/dependencies.ts";
import { actorKey } from "../../shared/identity/rows/actors.ts";
import { createActorIndex } from "./authority/actor-index.ts";
import { createDelegatedActors } from "./authority/delegated-actors.ts";
import { createRemotePrimary } from "./authority/forwarding.ts";
import { connectionLiveness, createServerWait, missingServer } from "./authority/liveness.ts";
import type { LedgerPage, AuthorityDeps } from "./authority/dependencies.ts";
import { type Call, callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { disconnectViaDelivery, evictViaDelivery, checkSweptViaDelivery } from "../../shared/daemon/evictions.ts";
import { createConnectionCheck } from "../../shared/core/broker/cluster/principal-connections.ts";
import type { RemotePrimary } from "./authority/remote-primary.ts";
import { settleObligation } from "../../shared/actions/server/submissions.ts";
import { CotalError, ErrorCode, toCotalError } from "../../shared/core/contract/errors.ts";
import { POOLS_CLUSTER, type WithdrawArgs } from "../../shared/pools/contract/commands.ts";
import { withdrawPoolItems } from "../../shared/pools/server.ts";

export type AuthoritySettings = Pick<
  AuthorityDeps,
  "policy" | "defaults" | "actorsPerOwner" | "localManager" | "developer" | "isStrict"
>;

export type AuthoritySource = AuthoritySettings & {
  readonly isStatic?: boolean;
  readonly space: string;
  readonly store: Pick<Connection, "nc" | "inboxPrefix" | "maxPayload">;
  readonly ledger: LedgerStore;
  readonly writer: Writer;
  readonly keys: Pick<AuthKeys, "file" | "frontSigner" | "ownerSecret" | "uid">;
  /** Opens a temporary connection that may delete the target lifecycle's resources. */
  readonly cleaner: (target: Holder) => Promise<Connection>;
  readonly isPrimary: () => boolean;
  readonly verifyClaim: () => Promise<boolean>;
  readonly executor: AuthorityDeps["executor"];
  /** The front connection, once there is one. */
  readonly front: () => NatsConnection | undefined;
  /** Calls other services over the front connection. */
  readonly calls: () => Call | undefined;
  /** The space's current limits for a client connection. */
  readonly limits: () => ConnectionLimits;
};

const PAGE_ROWS = 100;
const MAX_REPLY_BYTES = 400_000;
/** A generous allowance for everything in a reply other than its rows. */
const ENVELOPE_BYTES = 16_384;
const WITHDRAW_DEADLINE_MS = 10_000;
/** Runs end often, and a host closes a run's connections before it retires the run, so the check can wait. */
const RUN_EVICTIONS = { maxSingle: 1, delayMs: pollInterval(3000) };

export function createAuthorityDeps(source: AuthoritySource): AuthorityDeps {
  const { space, store, ledger, writer, keys, isPrimary, verifyClaim, policy, defaults, actorsPerOwner, localManager } =
    source;
  // The owner of the space's daemons.
  const reserved = systemOwner(keys.ownerSecret, space);
  let remotePrimary: RemotePrimary | undefined;
  const trialUser = newKey("user").publicKey;
  return {
    space,
    ledger,
    isPrimary,
    verifyClaim,
    executor: source.executor,
    connectionLiveness: (connection) => connectionLiveness(store, connection),
    missingServer: () => missingServer(store),
    // A client for the primary, used when another process has that role.
    primary: () => {
      const call = source.calls();
      return call === undefined ? undefined : (remotePrimary ??= createRemotePrimary(call));
    },
    policy,
    defaults,
    actorsPerOwner,
    localManager,
    developer: source.developer,
    isStatic: source.isStatic,
    isStrict: source.isStrict,
    frontAccount: keys.file.front,
    // A lifecycle's head records the daemon that activated it as `managerInstance`. Here that is the auth service.
    managerInstance: keys.uid,
    makeDurables: (principal, uid, role) =>
      ensureLifecycleDurables(store.nc, writer, { space, principal, uid, role, savesPositions: true }),
    makeQueue: (role) => ensureRoleQueue(store.nc, writer, space, role),
    waitForCopySweep: checkSweptViaDelivery(source.calls),
    endConnections: disconnectViaDelivery(source.calls),
    evictAndVerify: evictViaDelivery(source.calls, createConnectionCheck(source.front)),
    lifecycleQueue: createKeyedQueue(),
    removeResources: (principal, uid) => cleanUpLifecycle(source, principal, uid),
    settleObligation: settleObligation(source.ledger, { store: store.nc, writer: source.writer, space }),
    withdrawPoolItems: withdrawPoolItems({ store: store.nc, space }, (args) => askToWithdraw(source, args)),
    frontiers: () => frontiersOf(store.nc, space),
    maxReplyRowBytes: () => Math.min(MAX_REPLY_BYTES, store.maxPayload - ENVELOPE_BYTES),
    ledgerPage: (bucket, filter, cursor) => ledgerPage(source, { bucket, filter, cursor, limit: PAGE_ROWS }),
    delegatedActors: createDelegatedActors(store.nc, space),
    activeActors: createActorIndex(store.nc, space, actorKey.allActors, ({ state }) => state === "active"),
    assertPermissionsFitJwt: (row) => assertPermissionsFitJwt(source, row, trialUser),
    isReservedOwner: (owner) => owner === reserved,
    now: Date.now,
    random: randomBytes,
  };
}

export function createChatDeps(source: AuthoritySource, deps: AuthorityDeps, slotsPerOwner: number): ChatDeps {
  const holderPage: ChatDeps["holderPage"] = (cursor, limit) =>
    ledgerPage(source, { bucket: "auth", filter: chatKey.allHolders, cursor, limit });
  return { ...deps, slotsPerOwner, holderPage };
}

/**
 * A run has few ledger rows and no consumers, so retiring it needs neither the scanners nor a cleaner's connection.
 * Reads through `reader` cost the broker less, but it may not read the bucket `acl`.
 */
export function createRunDeps(
  source: AuthoritySource,
  deps: AuthorityDeps,
  keys: AuthKeys,
  reader: LedgerStore,
): RunDeps {
  const { space, store, ledger, limits } = source;
  return {
    ...deps,
    evictAndVerify: evictViaDelivery(source.calls, createConnectionCheck(source.front), RUN_EVICTIONS),
    keys,
    limits,
    untilServersAnswer: createServerWait(store),
    ledger: {
      ...reader,
      read: (bucket, key) => (bucket === "acl" ? ledger : reader).read(bucket, key),
      keys: (bucket, filter) => (bucket === "acl" ? ledger : reader).keys(bucket, filter),
    },
    removeResources: (principal, uid) => removeReadList(store.nc, store.nc, { space, principal, uid }),
  };
}

async function ledgerPage(
  { space, store }: Pick<AuthoritySource, "space" | "store">,
  query: {
    readonly bucket: "auth" | "records";
    readonly filter: string;
    readonly limit: number;
    readonly cursor: number | undefined;
  },
): Promise<LedgerPage> {
  const { bucket, ...request } = query;
  const page = await bucketOf({ store: store.nc, space }, bucket).page({ ...request, via: "leader" });
  const rows = page.rows
    .filter(({ pruned }) => pruned !== true)
    .map(({ key, seq, timeMs, data, kind }) => ({
      key,
      seq,
      timeMs,
      // Here a marker is a KV tombstone.
      value: kind === "marker" ? undefined : parseJson(data),
    }));
  return { rows, ...(page.cursor === undefined ? {} : { cursor: page.cursor }) };
}

async function askToWithdraw({ calls }: AuthoritySource, args: WithdrawArgs): Promise<void> {
  try {
    const call = calls();
    if (call === undefined) throw new CotalError(ErrorCode.Unavailable, "the auth service is still starting");
    await callBuiltin(call, POOLS_CLUSTER, "pool-withdraw", args, { deadlineMs: WITHDRAW_DEADLINE_MS });
  } catch (cause) {
    const message = `cannot end the pool items that target the actor: ${toCotalError(cause).message}`;
    throw new CotalError(ErrorCode.Unavailable, message, { cause, next: "try again when the provisioner is running" });
  }
}

async function cleanUpLifecycle(
  { space, store, writer, cleaner }: AuthoritySource,
  principal: Principal,
  uid: string,
): Promise<void> {
  const connection = await cleaner({ principal, uid });
  try {
    await removeLifecycleResources(store.nc, connection.nc, writer, { space, principal, uid });
    await bucketOf({ store: store.nc, space }, "records").prune(inboxKey(uid));
  } finally {
    await connection.drain();
  }
}

/** Mints and discards the actor's JWT, so that permissions that do not fit are rejected now instead of at login. */
async function assertPermissionsFitJwt(
  { space, ledger, keys, limits }: AuthoritySource,
  row: ActorRow,
  userKey: string,
): Promise<void> {
  const { commands, serves } = await resolveCapabilities(ledger, row.capabilities);
  await mintUser({
    profile: "agent",
    scope: {
      space,
      holder: { principal: { owner: row.owner, actor: row.actor }, uid: row.lifecycleUid },
      inboxNonce: generateNonce(randomBytes),
      allowSubscribe: row.allowSubscribe,
      allowPublish: row.allowPublish,
      ...(row.role === undefined ? {} : { role: row.role }),
      commands,
      serves,
      capabilities: row.capabilities,
    },
    account: Account.Front,
    accountKey: keys.file.front,
    signer: keys.frontSigner,
    userKey,
    expires: Math.floor(Date.now() / 1000) + 60,
    limits: limits(),
    name: row.name,
  });
}
