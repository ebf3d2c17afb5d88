/**
 * Sets up one space and serves it. Unlike other services, the provisioner connects before its credentials are recorded,
 * because it creates the streams that hold the ledger.
 *
 * Invariant: its own credentials and those minted by the trust program are recorded before it serves (§13.1).
 */
import { brokerLedgerStore } from "../../shared/identity/server/broker-store.ts";
import { combineWrites } from "../../shared/core/broker/connection/nats-adapter/pooled-writes.ts";
import { randomBytes } from "node:crypto";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { type Drift, verifyStreams } from "../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { daemonPrincipal } from "../../shared/identity/server/lifecycle/daemon-lifecycle.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { OPEN_OWNER, dotForm, principal } from "../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../shared/core/contract/subjects.ts";
import type { AuthMode } from "../../shared/core/contract/space-settings.ts";
import { createBuckets } from "../../shared/endpoints/server/token-buckets.ts";
import { daemonCalls } from "../../shared/daemon/calls.ts";
import { disconnectViaDelivery } from "../../shared/daemon/evictions.ts";
import { connectStore } from "../../shared/daemon/heartbeat.ts";
import { createIdentity } from "../../shared/daemon/identity.ts";
import { joinOpenSpace, leaseInstance, summarise } from "../../shared/daemon/join.ts";
import { taskConnector } from "../../shared/daemon/ledger.ts";
import type { OpenedSpace } from "../../shared/daemon/run.ts";
import { type SpaceScope, stopSignal } from "../../shared/daemon/scope.ts";
import type { Authority, SpaceContext } from "./context.ts";
import { serveProvisioner } from "./endpoint.ts";
import { readKeys } from "./keys.ts";
import { directAccess, accessThroughAuth } from "./identity/ledger-access.ts";
import { createBuiltinPublisher } from "./endpoints/builtin-publisher.ts";
import type { RecordWriterHooks } from "./endpoints/record-writer.ts";
import type { RepairDeps } from "./rewind/repair.ts";
import { startCleaner } from "./retention/cleaner.ts";
import { watchConsumers } from "./rewind/watch.ts";
import { type SetupOptions, type StreamHistory, setUpSettings, setUpStreams } from "./setup.ts";
import { type StreamHealthListener, watchStreamHealth } from "./stream-health.ts";
import type { TimerHooks } from "./checkpoints/telemetry.ts";
import { serveJournal } from "./actions/journal.ts";
import type { JournalHooks } from "./goal-store/telemetry.ts";
import { prepareReserve, withReserve } from "./retention/reserve.ts";
import { existsSync } from "node:fs";
import { keyFolder } from "../../shared/identity/keys/daemon-folder.ts";
import { readStreamRecord, recordStreams, streamNames } from "../../shared/spaces/stream-record.ts";
import { type BrokerHealthListener, watchBrokerHealth } from "./broker-health.ts";
import { withdrawPoolItems } from "../../shared/pools/server.ts";
import { withdrawItems } from "./pools/retired-targets.ts";
import { spreadGroups } from "./messaging/spread-groups.ts";
import { migrate } from "../../shared/daemon/migrations/migrate.ts";
import { assertSpaceNotNewer, spaceVersion } from "../../shared/daemon/migrations/space-version.ts";
import type { MigrationContext } from "./migrations/context.ts";
import { SPACE_MIGRATIONS } from "./migrations/list.ts";

export type ProvisionerOptions = RecordWriterHooks & {
  /** Reports repairs of consumer positions after the broker lost messages. */
  readonly onRewind: RepairDeps["onRewind"];
  readonly onStreamHealth?: StreamHealthListener;
  readonly onBrokerHealth?: BrokerHealthListener;
  /** Called at each attempt to open the space. */
  readonly onLostStreams?: StreamHistory["onLost"];
  /** Called before the first connection, so also while the broker is down. */
  readonly onAuthMode?: (auth: AuthMode) => void;
  readonly timers?: TimerHooks;
  readonly journal: JournalHooks;
  readonly replicas: 1 | 3;
  /** Lifetime of a custom endpoint's credential. */
  readonly serveSeconds: number;
  readonly isStrict: boolean;
};

/** Endpoint registrations per owner. Lets all of its instances start at once, but slows a crash loop. */
const REGISTRATION_RATE = { burst: 128, perMinute: 6 } as const;
const MAX_TRACKED_OWNERS = 10_000;

export async function openSpace(scope: SpaceScope, options: ProvisionerOptions): Promise<OpenedSpace> {
  const { space, connect } = scope;
  const { replicas } = options;
  const keys = readKeys(scope.keysPattern, space);
  const { auth } = keys.file;
  options.onAuthMode?.(auth);
  const identity = createIdentity(scope, keys);
  const { me, credential } = identity;
  // The instance ID and epoch are not known yet, and store permissions do not depend on them.
  const store = await connectStore(
    scope,
    await credential("provisioner", identity.store, { instanceId: me.uid, epoch: 0 }),
  );
  if (options.onBrokerHealth) void watchBrokerHealth(store, options.onBrokerHealth, stopSignal(scope));
  // Without a record, every missing stream counts as lost. Only the trust program can tell which ones are new.
  const recorded = readStreamRecord(keyFolder("provisioner", scope.keysPattern, space).path) ?? streamNames(space);
  const history = { recorded, onLost: options.onLostStreams };
  // Set up first: `identity.begin`, which records this process's credentials and returns its epoch, may call the auth
  // service, which cannot answer until the streams and settings exist.
  const { created, drift, base } = await setUp(store, history, {
    space,
    auth,
    replicas,
    principal: dotForm(me.principal),
  });

  // If users sign in, ledger writes go through the auth service. In a static space, the provisioner makes them itself.
  const access =
    auth === "user" ? accessThroughAuth(scope, identity) : await directAccess(scope, identity, keys, options.isStrict);
  const { incarnation } = await leaseInstance(scope, store, me, await identity.begin(access.ledger));
  const connectForTask = taskConnector(scope, identity, access.ledger);
  await migrateSpace(scope, base, drift, async (change) => {
    const connection = await connectForTask("upgrader", "store-upgrader", {});
    try {
      await change(connection.nc);
    } finally {
      await connection.drain();
    }
  });
  await access.recordIssued();
  scope.onRenew(access.recordIssued);
  const cleaner: Authority["cleaner"] = (target) => connectForTask("cleaner", "deprovisioner", { target });
  const claimant = { holder: incarnation.instanceId, principal: dotForm(me.principal) };
  spreadGroups(scope, base);
  watchConsumers(scope, { ...base, claimant, cleaner, onRewind: options.onRewind });
  if (options.onStreamHealth) void watchStreamHealth(base, options.onStreamHealth, stopSignal(scope));

  const front = await connect("front", await credential("provisioner", identity.front, incarnation));
  // The operator's commands are served on a connection of their own, named `desk`.
  const operatorFront = await connect("desk", await credential("provisioner-desk", identity.front, incarnation));
  const openGrantReader = async () => {
    const { nc } = await connect("grants", await credential("ledger-reader", identity.store, {}));
    return brokerLedgerStore(nc, createWriter({ nc }), space);
  };
  const removals = await connect("removals", await credential("store-cleaner", identity.store, {}));
  const call = daemonCalls(front, space, me);
  const context: Omit<SpaceContext, "commits"> = {
    ...base,
    isStrict: options.isStrict,
    purger: () => withReserve(base, () => connectForTask("purger", "history-purger", {})),
    cleaner: startCleaner(scope, removals.nc, store.nc),
    transferCreator: (instanceId) => connectForTask("transfer", "transfer-creator", { instanceId }),
    grants: access.authority?.ledger ?? (await openGrantReader()),
    authority: access.authority && { ...access.authority, cleaner, endConnections: disconnectViaDelivery(() => call) },
    registration: {
      ledger: access.registration(front),
      accountKey: keys.file.front,
      signer: keys.frontSigner,
      lifeSeconds: options.serveSeconds,
      recordLogin: access.recordLogin,
      ownerOf: access.ownerOf,
      ...(access.serviceStep && { serviceStep: access.serviceStep }),
    },
    daemon: (name) => daemonPrincipal(keys.ownerSecret, space, name),
  };
  const stateStore = await connect("state", await credential("state-writer", identity.store, {}));
  const instance = { me, incarnation, front, operatorFront, stateStore };
  const goals = {
    front: await connect("goals", await credential("canonicalizer", identity.front, incarnation)),
    store: await connect("journal", await credential("canonicalizer", identity.store, incarnation)),
  };
  for (const { nc } of Object.values(goals)) combineWrites(nc);
  const { journal, commits } = serveJournal(scope, context, incarnation, options.journal, { ...goals, stateStore });
  const authority = context.authority && {
    ...context.authority,
    withdrawPoolItems: withdrawPoolItems(journal, (args) => withdrawItems(journal, args)),
  };
  await serveProvisioner(scope, { ...instance, journal }, { ...context, authority, commits }, options);
  return { summary: { ...summarise(instance), created } };
}

/** Like `openSpace`, for auth mode `open`: there are no credentials, and one connection does everything. */
export async function openUnauthenticatedSpace(scope: SpaceScope, options: ProvisionerOptions): Promise<OpenedSpace> {
  options.onAuthMode?.("open");
  const instance = await joinOpenSpace(scope);
  // An open space has no keys and no trust program. If it has been given a folder, it keeps the record there itself.
  const folder = keyFolder("provisioner", scope.keysPattern, scope.space).path;
  const history = { recorded: readStreamRecord(folder) ?? [], onLost: options.onLostStreams };
  const { created, drift, base } = await setUp(instance.front, history, {
    space: scope.space,
    auth: "open",
    replicas: options.replicas,
    principal: dotForm(instance.me.principal),
  });
  if (existsSync(folder)) recordStreams(folder, streamNames(scope.space));
  await migrateSpace(scope, base, drift, (change) => change(base.store));
  const claimant = { holder: instance.incarnation.instanceId, principal: dotForm(instance.me.principal) };
  watchConsumers(scope, { ...base, claimant, onRewind: options.onRewind });
  if (options.onStreamHealth) void watchStreamHealth(base, options.onStreamHealth, stopSignal(scope));
  const context: Omit<SpaceContext, "commits"> = {
    ...base,
    isStrict: options.isStrict,
    purger: undefined,
    cleaner: startCleaner(scope, base.store, base.store),
    authority: undefined,
    registration: undefined,
    daemon: (name) => principal(OPEN_OWNER, name),
  };
  const { front } = instance;
  const { journal, commits } = serveJournal(scope, context, instance.incarnation, options.journal, {
    front,
    store: front,
    stateStore: front,
  });
  await serveProvisioner(
    scope,
    { ...instance, operatorFront: instance.front, stateStore: instance.front, journal },
    { ...context, commits },
    options,
  );
  return { summary: { ...summarise(instance), created } };
}

/** Creates new streams and settings. `base` is the part of the context that does not depend on the auth mode. */
async function setUp({ nc }: Connection, history: StreamHistory, options: SetupOptions) {
  const { space, replicas } = options;
  const streams = await setUpStreams(nc, space, replicas, history);
  await assertSpaceNotNewer(nc, space);
  await prepareReserve({ store: nc, space });
  const writer = createWriter({ nc });
  const names = spaceNames(space);
  const base = {
    space,
    replicas,
    names,
    subjects: spaceSubjects(space),
    store: nc,
    writer,
    builtins: createBuiltinPublisher({ space, names, store: nc, writer }),
    settings: await setUpSettings(nc, writer, options),
    registrations: createBuckets(REGISTRATION_RATE, MAX_TRACKED_OWNERS, () => performance.now()),
    now: Date.now,
    random: randomBytes,
  };
  return { ...streams, base };
}

/** Runs the space's migrations, and logs the differences in the streams' configuration that they have not removed. */
async function migrateSpace(
  { log }: SpaceScope,
  base: Omit<MigrationContext, "withUpgrader">,
  drift: readonly Drift[],
  withUpgrader: MigrationContext["withUpgrader"],
): Promise<void> {
  const { store, space, replicas } = base;
  await migrate(spaceVersion(base), SPACE_MIGRATIONS, { ...base, withUpgrader }, log);
  const remaining = drift.length === 0 ? [] : await verifyStreams(store, spaceStreams(space, { replicas }));
  for (const difference of remaining) log.error("Stream configuration differs from the required one", difference);
}
