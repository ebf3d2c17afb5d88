/**
 * Starts the primary, the edge, or both, for one space. Unlike other daemons, the auth service takes no
 * instance lease: its processes elect one of themselves as the primary (`run-election.ts`).
 *
 * Invariants
 * 1. The provisioner creates the KV buckets. This service waits for them and verifies their configuration before use.
 * 2. Every credential is recorded in the ledger before it is used, except the one needed to write the ledger (§13.1).
 */
import { combineWrites } from "../../shared/core/broker/connection/nats-adapter/pooled-writes.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { brokerLedgerStore } from "../../shared/identity/server/broker-store.ts";
import { activateSelf, daemonPrincipal } from "../../shared/identity/server/lifecycle/daemon-lifecycle.ts";
import { daemonCalls } from "../../shared/daemon/calls.ts";
import { connectStore } from "../../shared/daemon/heartbeat.ts";
import { createIdentity } from "../../shared/daemon/identity.ts";
import { summarise } from "../../shared/daemon/join.ts";
import { issuedRecorder, localLedger, taskConnector } from "../../shared/daemon/ledger.ts";
import type { OpenedSpace } from "../../shared/daemon/run.ts";
import { type Login, RECONNECT_FOREVER, type SpaceScope, stopSignal } from "../../shared/daemon/scope.ts";
import {
  assertLedgerNotNewer,
  assertSpaceNotNewer,
  waitForMigrations,
} from "../../shared/daemon/migrations/space-version.ts";
import { upgradeStreams } from "../../shared/daemon/migrations/stream-settings.ts";
import { bearerAudience } from "../../shared/identity/keys/auth-folder.ts";
import { authHandlers } from "./commands.ts";
import { developerPrincipal } from "./dev-issuer.ts";
import { type ElectionOptions, heldScanners, runElection } from "./run-election.ts";
import { readAuthKeys } from "./keys.ts";
import { managedCommands } from "./managed/commands.ts";
import { type EdgeSettings, type OpenEdge, openEdge } from "./open-edge.ts";
import {
  type AuthoritySettings,
  type AuthoritySource,
  createChatDeps,
  createAuthorityDeps,
  createRunDeps,
} from "./authority-dependencies.ts";
import type { ActorAdministration, Authority } from "./authority/authority-type.ts";
import { createAuthority } from "./authority/authority.ts";
import { createChat } from "./authority/chat/chat.ts";
import type { Claim } from "./authority/claim.ts";
import { createForwardingHandlers } from "./authority/forwarding.ts";
import { assertClocksAgree, loadConnectionLimits, waitForStores } from "./preconditions.ts";
import { DEFAULT_MAX_STURDY_DAYS } from "../../shared/delegation/contract/handles.ts";
import { startDelegation } from "./delegation/commands.ts";
import { sentinelSigner, sessionWriter } from "./delegation/dependencies.ts";
import { startAuthorities } from "./managers/commands.ts";
import type { AuthoritySample } from "./telemetry/authorities.ts";
import { serviceAuthorityHandlers } from "./user-services/instance-authority.ts";
import { readWorkLimits } from "../../shared/daemon/retention.ts";
import { startPruning } from "./managed/prune.ts";
import { createRetirer } from "./managed/retirer.ts";
import { refuseSignInCommands, withoutSignIn } from "./static-space.ts";
import { fenced } from "./authority/fence.ts";
import type { InboxEvent } from "./inboxes/dependencies.ts";
import type { MonitorOptions } from "./inboxes/start.ts";
import { DEFAULT_IDLE_SECONDS } from "./inboxes/sweep.ts";
import { keepAwake } from "./inboxes/wake.ts";

export type OpenSpaceOptions = ElectionOptions & {
  readonly roles: { readonly edge: boolean; readonly primary: boolean };
  readonly authority: AuthoritySettings;
  readonly chat: { readonly slotsPerOwner: number };
  readonly edge: EdgeSettings;
  readonly maxHandleDays?: number;
  readonly registerAtBroker?: boolean;
  readonly onAuthorities: AuthoritySample;
  /** `idleSeconds` is `undefined` unless the operator has set it, and 0 if no inbox is to sleep. */
  readonly inboxes: { readonly idleSeconds: number | undefined; readonly onEvent: (event: InboxEvent) => void };
};

export type AuthSpace = OpenedSpace & {
  readonly authority: Authority & ActorAdministration;
  readonly isPrimary: () => boolean;
};

export async function openSpace(scope: SpaceScope, options: OpenSpaceOptions): Promise<AuthSpace> {
  const { space, connect } = scope;
  const { roles, registerAtBroker = false } = options;
  const keys = readAuthKeys(scope.keysPattern, space);
  // The service writes the ledger under a second identity, separate from `me`, which serves and calls endpoints.
  const ledgerIdentity = { principal: daemonPrincipal(keys.ownerSecret, space, "auth_ledger"), uid: keys.ledgerUid };
  const identity = createIdentity(scope, keys, ledgerIdentity);
  const { me, credential } = identity;
  const store = await connectStore(scope, await credential("auth-ledger", identity.store, {}));
  combineWrites(store.nc);
  const writer = createWriter({ nc: store.nc });
  // Empty until this process wins the election in `runElection` below. Until then `current()`, and so every scan, throws.
  const scanners = heldScanners();
  const ledger = brokerLedgerStore(store.nc, writer, space, async (query, pick) =>
    scanners.current().scan(query, pick),
  );
  const daemonLedger = localLedger(ledger, me, ledgerIdentity);
  const connectForTask = taskConnector(scope, identity, daemonLedger, { kind: "single", attempts: 3 });
  // The callback runs only if buckets from an earlier version need upgrading.
  await waitForStores(store.nc, scope, async (steps) => {
    await activateSelf(ledger, ledgerIdentity);
    const upgrader = await connectForTask("upgrader", "store-upgrader", {});
    try {
      await upgradeStreams(upgrader.nc, space, steps);
    } finally {
      await upgrader.drain();
    }
  });
  await Promise.all([assertSpaceNotNewer(store.nc, space), assertLedgerNotNewer(store.nc, space)]);
  const limits = await loadConnectionLimits(store.nc, scope);
  const { isStatic } = limits;
  const edgeSettings = isStatic ? withoutSignIn(options.edge) : options.edge;

  const authAccount = { account: Account.Auth, accountKey: keys.file.auth, signer: keys.authSigner };
  const calloutLogin = await credential("auth-callout", { ...authAccount, user: keys.calloutUser, holder: me }, {});
  const incarnation = { instanceId: me.uid, epoch: await identity.begin(daemonLedger) };
  const frontProfile = roles.primary ? "auth-server" : "auth-edge";
  const front = await connect("front", await credential(frontProfile, identity.front, incarnation));
  combineWrites(front.nc);
  scope.onRenew(() => assertClocksAgree(store.nc, space, Date.now));
  scope.onRenew(limits.refresh);

  let claim: Claim | undefined;
  const isPrimary = (): boolean => claim?.held() === true;
  const call = daemonCalls(front, space, me);
  const source: AuthoritySource = {
    ...options.authority,
    isStatic,
    developer: edgeSettings.devIssuer ? developerPrincipal(keys, space) : undefined,
    space,
    store,
    ledger,
    writer,
    keys,
    cleaner: (target) => connectForTask("cleaner", "deprovisioner", { target }),
    limits: limits.agent,
    isPrimary,
    verifyClaim: scanners.verifyClaim,
    // Identifies this process as the primary, by its two scanners.
    executor: () => ({ ledger: scanners.current().ledger, records: scanners.current().records }),
    front: () => front.nc,
    calls: () => call,
  };
  const authorityDeps = createAuthorityDeps(source);
  // A leader read costs the broker much less on a connection with a small JWT. But a second connection to a cluster may
  // be on a server that is cut off, which answers with old rows for some seconds. On `store`, the login's write fails then.
  const hasReader = roles.edge && store.info.cluster === undefined;
  const reader = hasReader ? await connect("logins", await credential("ledger-reader", identity.store, {})) : store;
  if (reader !== store) combineWrites(reader.nc);
  const readerLedger = brokerLedgerStore(reader.nc, writer, space);
  const retireLater = createRetirer(authorityDeps, options.onResume, stopSignal(scope));
  const authority = createAuthority({ ...authorityDeps, retireLater }, readerLedger.read);
  const chatDeps = createChatDeps(source, authorityDeps, options.chat.slotsPerOwner);
  const inboxes = { space, store: store.nc, writer, cleaner: source.cleaner, onEvent: options.inboxes.onEvent };
  if (roles.primary) {
    const primaryDeps = fenced(authorityDeps);
    const managed = managedCommands(
      primaryDeps,
      createRunDeps(source, authorityDeps, keys, readerLedger),
      options.onResume,
      async () => (await readWorkLimits(store.nc, space)).agentsPerOwner,
    );
    scope.onStop(managed.stop);
    const everyHandler = {
      ...authHandlers(authority, createForwardingHandlers(chatDeps), managed.handlers, keys.ownerSecret),
      ...startAuthorities(
        scope,
        { ...primaryDeps, authority, registerAtBroker },
        keys,
        options.onAuthorities,
        source.calls,
      ),
      ...startPruning(
        { ...authorityDeps, store: store.nc },
        (cause) => options.onResume({ kind: "failed", cause }),
        stopSignal(scope),
      ),
      ...serviceAuthorityHandlers(primaryDeps, keys),
      ...startDelegation(scope, {
        ...primaryDeps,
        maxHandleSeconds: (options.maxHandleDays ?? DEFAULT_MAX_STURDY_DAYS) * 86_400,
        sentinel: sentinelSigner(keys),
        writeSession: sessionWriter(space, () => connectForTask("sessions", "session-writer", {})),
      }),
    };
    const handlers = isStatic ? refuseSignInCommands(everyHandler) : everyHandler;
    const recordIssued = issuedRecorder(scope, ledger);
    const deps = { scope, identity, store, ledger, daemonLedger, writer, scanners, chatDeps, handlers, recordIssued };
    let monitorLogin: Login | undefined;
    const inboxMonitor: MonitorOptions = {
      ...inboxes,
      isStatic,
      idleSeconds: options.inboxes.idleSeconds ?? (store.info.cluster === undefined ? 0 : DEFAULT_IDLE_SECONDS),
      connect: async () => {
        monitorLogin ??= await credential("inbox-monitor", identity.store, {});
        return scope.connectForTask("inboxes", monitorLogin, RECONNECT_FOREVER);
      },
    };
    claim = await runElection(options, { ...deps, inboxMonitor });
    scope.onClose(claim.stop);
    scope.onRenew(() => (isPrimary() ? recordIssued() : undefined));
  }
  let edge: OpenEdge | undefined;
  if (roles.edge) {
    // The primary does not wait, because the provisioner needs it in order to migrate the space.
    await waitForMigrations(store.nc, scope);
    const bearer = { issuer: keys.file.issuer, audience: bearerAudience(space), signer: keys.bearer };
    edge = await openEdge({
      ...edgeSettings,
      space,
      keys,
      authority,
      ledger,
      primary: { call, ledger, maxPayload: () => front.maxPayload },
      keepInboxAwake: (owner, expires) => keepAwake(inboxes, owner, expires),
      chat: createChat(chatDeps, { authority, bearer }),
      callout: await connect("callout", calloutLogin),
      connection: limits.agent,
      isReady: () => store.isUp() && reader.isUp(),
    });
    scope.onStop(edge.stopIntake);
    scope.reopenOn(edge.ended);
  }
  return { summary: { ...summarise({ me, incarnation, front }), exchange: edge?.listeners }, authority, isPrimary };
}
