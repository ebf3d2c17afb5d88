/**
 * Starts the delivery service's loops and endpoint for one space that authenticates its clients.
 *
 * Invariants
 * 1. A member group is reported as served only while this process holds it and its front connection is up.
 * 2. A failure of the membership feed or of its credential file affects nothing else.
 * 3. Shutdown aborts connection checks in progress instead of waiting for them.
 * 4. JetStream API requests are answered before the service registers or is ready, and so before `cotal up` returns.
 */
import { combineWrites } from "../../shared/core/broker/connection/nats-adapter/pooled-writes.ts";
import { currentGroupCount } from "../../shared/messaging/server/markers.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { joinSpace, summarise } from "../../shared/daemon/join.ts";
import type { OpenedSpace } from "../../shared/daemon/run.ts";
import type { SpaceScope } from "../../shared/daemon/scope.ts";
import { readSettings } from "../../shared/daemon/space-settings.ts";
import { type Anycast, createAnycast } from "./anycast/anycast.ts";
import { deliveryHandlers } from "./commands.ts";
import { openConnectionChecker } from "./connections/open-checker.ts";
import { watchHeartbeats } from "./connections/watch-heartbeats.ts";
import { serveDelivery } from "./endpoint.ts";
import { superviseGroups } from "./fanout/groups.ts";
import { startTrimming } from "./fanout/trim.ts";
import { openFeed } from "./feed/open-feed.ts";
import { type FileOptions, serveFiles } from "./files/files.ts";
import { createHandledReports, subscribeToReports } from "./handled/reports.ts";
import { serveJetStreamApi } from "./jetstream-api/serve.ts";
import { readDeliveryKeys } from "./keys.ts";
import { createLivenessTracker, holderOf } from "./liveness/held-groups.ts";
import { createMediator, readHandlers } from "./mediator/mediator.ts";
import { storedAcl } from "./mediator/read-list.ts";
import { startMonitor } from "./monitor/monitor.ts";
import type { PrincipalLimits } from "./monitor/types.ts";
import { publicationHandlers } from "./publications/commands.ts";
import { maintainNamesFile } from "./publications/names-file.ts";
import { createCredentialReload } from "./reload.ts";
import { type RequestSettings, trackRequests } from "./requests/tracker.ts";
import type { SpaceTelemetry } from "./telemetry/telemetry.ts";

export async function openSpace(
  scope: SpaceScope,
  telemetry: SpaceTelemetry,
  feedIntervalMs: number,
  limits: PrincipalLimits,
  files: FileOptions,
  settings: RequestSettings,
  publishedFile?: string,
): Promise<OpenedSpace> {
  const { space, connect } = scope;
  const keys = readDeliveryKeys(scope.keysPattern, space);
  let onFrontDown = (): void => undefined;
  const instance = await joinSpace(scope, keys, "delivery", ({ type }) => {
    if (type === "down") onFrontDown();
  });
  const { identity, me, incarnation, front, store } = instance;
  const { instanceId } = incarnation;
  for (const { nc } of [front, store]) combineWrites(nc);
  // Reads use their own connections, so that a flood of them cannot block anything else.
  const readFront = await connect("reads", await identity.credential("delivery-reader", identity.front, incarnation));
  const readStore = await connect(
    "reads-store",
    await identity.credential("delivery-reader", identity.store, incarnation),
  );
  // A connection in the broker's system account, which may list and close client connections.
  const system = await connect("system", keys.evictor);

  // The configured number of member groups.
  const wantedGroups = async (): Promise<number> => (await readSettings(store.nc, space)).groups;
  // Fails early if the space has not been set up.
  await wantedGroups();
  const leaseHolder = holderOf({ ...incarnation, uid: me.uid, principal: dotForm(me.principal) });
  const liveness = createLivenessTracker({
    space,
    groups: () => currentGroupCount(store.nc, space, wantedGroups),
    front: front.nc,
    store: store.nc,
    holder: leaseHolder.holder,
    onDropped: telemetry.onProbeDropped,
  });
  onFrontDown = liveness.disconnected;
  const reports = createHandledReports(() => performance.now());
  const reportSubscription = subscribeToReports(front.nc, space, reports);
  scope.onStop(() => reportSubscription.unsubscribe());
  const groups = superviseGroups({
    reports,
    nc: store.nc,
    space,
    instanceId,
    who: leaseHolder,
    peers: instance.peers,
    setting: wantedGroups,
    onEvent: (event) => {
      if (event.type === "held") liveness.held(event.group);
      else if (event.type === "lost") liveness.lost(event.group);
      telemetry.onGroup(event);
    },
  });
  scope.onStop(() => groups.stop().finally(liveness.stop));
  startTrimming(scope, store.nc, telemetry.copies);

  const feed = openFeed({
    space,
    front: keys.file.front,
    who: leaseHolder,
    instanceId,
    everyMs: feedIntervalMs,
    onEvent: telemetry.onFeed,
    connect: scope.connectOptional,
    writer: await identity.credential("membership-rw", identity.store, {}),
    readObserver: keys.readObserver,
  });
  scope.onStop(feed.stop);
  scope.onRenew(() => {
    const [observer] = feed.observer() ?? [];
    telemetry.onSystemExpiry(Math.min(keys.evictor.expires(), observer?.expires() ?? Infinity));
  });

  const anycast: Anycast = createAnycast({
    space,
    me: me.principal,
    front: front.nc,
    store: store.nc,
    concurrency: scope.concurrency,
    perHolder: scope.perCaller,
    onEvent: telemetry.onAnycast,
    findBeginning: (sender, messageId) => requests.findBeginning(sender, messageId),
    findBegun: () => requests.findBegun(),
  });
  scope.onStop(anycast.stop);
  const requests = trackRequests(scope, {
    me: me.principal,
    store: store.nc,
    isOpen: false,
    ...settings,
    takeStatus: anycast.status,
    telemetry: telemetry.requests,
    openFront: async () => {
      const { nc } = await connect("requests", await identity.credential("request-sender", identity.front, {}));
      combineWrites(nc);
      return nc;
    },
  });

  const stopping = new AbortController();
  scope.onStop(() => stopping.abort());
  const onError = (err: unknown): void =>
    scope.log.warn("Cannot close the connections on a broker that has returned", { err });
  const checkerOptions = { space, onScan: telemetry.onScan, onKicked: telemetry.onKicked, onError };
  const checker = openConnectionChecker(checkerOptions, keys, { front, system, stopping: stopping.signal });
  watchHeartbeats(scope, { ...telemetry, front, store, disconnectBy: checker.disconnectBy });
  const reload = createCredentialReload({
    "connection-evictor": () => [keys.evictor, system],
    "membership-observer": feed.observer,
  });
  const disconnect = startMonitor(scope, identity, system, limits);
  await serveJetStreamApi(scope, identity, disconnect);
  const mediator = createMediator(space, readStore.nc, storedAcl(readStore.nc, space));
  const records = bucketOf({ store: store.nc, space }, "records");
  const onPublicationChange = await maintainNamesFile(scope, records, publishedFile);
  await serveDelivery(scope, instance, readFront, disconnect, {
    ...deliveryHandlers({ checker, anycast, requests, groups, store: store.nc, space, reload, setting: wantedGroups }),
    ...requests.operatorHandlers,
    ...readHandlers(mediator, scope),
    ...serveFiles(scope, store.nc, mediator, files, requests.roleLimits.read),
    ...requests.roleLimits.handlers,
    ...publicationHandlers(records, onPublicationChange),
  });
  await anycast.start();
  return { summary: summarise(instance) };
}
