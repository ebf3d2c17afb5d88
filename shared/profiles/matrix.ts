/**
 * The profile matrix: every credential profile of a space, in one table (§9). A row is one permission of a profile.
 *
 * A daemon serves commands in the front account and accesses its data in the store account, so each row names its
 * account. Each feature's `permissions` has the rows that its daemons need.
 *
 * Invariants
 * 1. Default deny: a credential can do only what its rows allow. No profile allows everything.
 * 2. A profile without an implementation is `unbuilt` and cannot be minted.
 */
import { type ObserverScope, membershipObserverRows, membershipRwRows } from "../messaging/permissions/feed.ts";
import { canonicalizerRows, obligationDrainRows } from "../actions/permissions.ts";
import { Account, type Row, type HolderScope, inbox, plainInboxRows } from "../core/contract/permission-row.ts";
import { type AgentScope, adminRows, agentRows, observerRows, operatorRows } from "./client-profiles.ts";
import {
  type ManagerCallerScope,
  type SessionCallerScope,
  type TransferWriterScope,
  dmReaderRows,
  managerCallerRows,
  managerServiceRows,
  sessionCallerRows,
  transferWriterRows,
} from "./view-profiles.ts";
import { MAX_API_BATCH } from "../messaging/contract/jetstream-api.ts";
import { jetstreamResponderRows } from "../messaging/permissions/jetstream-api.ts";
import { trafficMonitorRows } from "../messaging/permissions/monitor.ts";
import { backupReaderRows, spaceRestorerRows } from "./backup-profiles.ts";
import { stateWriterRows, watchRows } from "../checkpoints/permissions.ts";
import { journalWriterRows, runJournalRows, runPrunerRows, workflowRows } from "../workflows/permissions/host.ts";
import { type ApplicationScope, servingCallerRows, servingRows } from "../serving/permissions.ts";
import { a2aServerRows, publicationStoreRows } from "../a2a/permissions.ts";
import { supervisorRows } from "../agents/permissions/manager.ts";
import {
  type ExactCallerScope,
  type HandleHolderScope,
  type SessionServerScope,
  exactCallerRows,
  handleHolderRows,
  sessionServerRows,
  sessionWriterRows,
  delegationRecordRows,
} from "../delegation/permissions.ts";
import {
  type RemoteManagerScope,
  controlManagerRows,
  remoteManagerRows,
} from "../agents/permissions/remote-manager.ts";
import { type TransferBucketScope, transferCreatorRows, transferReaderRows } from "../agents/permissions/transfer.ts";
import { type ServeScope, callerRows } from "../endpoints/permissions.ts";
import { CredentialLifetime } from "../core/keys/lifetimes.ts";
import {
  type EvictorScope,
  type ScannerScope,
  type TargetScope,
  authCalloutRows,
  authLedgerRows,
  authServerRows,
  connectionEvictorRows,
  deprovisionerRows,
  inboxMonitorRows,
  ledgerReaderRows,
  ledgerRows,
  ledgerScannerRows,
} from "../identity/permissions.ts";
import { deliveryReaderRows, deliveryRows, requestSenderRows } from "../messaging/permissions/delivery.ts";
import {
  type DeliveryWatcherScope,
  type RequestHolderScope,
  deliveryWatcherRows,
  historyPurgerRows,
  storeCleanerRows,
  provisionerRows,
  requestHolderRows,
  storeUpgraderRows,
  streamCreatorRows,
  streamMoverRows,
  systemAdministratorRows,
} from "../spaces/permissions.ts";
import { type ServiceScope, serviceRows, unattendedRows } from "../user-services/permissions.ts";
import { MAX_EXACT_SECONDS } from "../delegation/contract/exact.ts";
import { poolOwnerRows } from "../pools/permissions.ts";
import { callRows, servesRows } from "./command-rows.ts";
import { EndpointName } from "../endpoints/contract/wire/names.ts";
import { type CallerProfile } from "../endpoints/contract/builtin.ts";
import { sendHeartbeatRows, watchHeartbeatRows } from "../core/contract/heartbeat.ts";

const HOUR = 3600;
const DAY = 24 * HOUR;

/** An implemented profile. `Scope` is the input that its permissions depend on, such as the space and the holder. */
type Built<Scope> = {
  readonly state: "built";
  readonly summary: string;
  readonly accounts: readonly Account[];
  /** The tests that probe permissions on a live broker treat untrusted profiles as hostile. */
  readonly trusted: boolean;
  readonly lifeSeconds: number;
  /** Allows one reply to each received message, on any reply subject, within this time. */
  readonly replyWithinSeconds?: number;
  /** Allows this many replies instead of one. */
  readonly maxReplies?: number;
  /** `profileRows` adds the built-in commands whose `callers` list the profile. */
  readonly rows: (scope: Scope) => Row[];
};
type Unbuilt = { readonly state: "unbuilt"; readonly summary: string };

const { Front, Store, Auth, System } = Account;

const built = <Scope>(profile: Omit<Built<Scope>, "state">): Built<Scope> => ({ state: "built", ...profile });
/** Defines a view: a narrow, short-lived profile for an untrusted client (§9, §10). */
const view = <Scope>(summary: string, rows: (scope: Scope) => Row[]): Built<Scope> =>
  built({ summary, accounts: [Front], trusted: false, lifeSeconds: CredentialLifetime.OneShot, rows });
const combine =
  <Scope>(...parts: ((scope: Scope) => Row[])[]) =>
  (scope: Scope): Row[] =>
    parts.flatMap((rows) => rows(scope));
const unbuilt = (summary: string): Unbuilt => ({ state: "unbuilt", summary });

export const PROFILES = {
  agent: built<AgentScope>({
    summary: "posts and reads within its ACLs; consumes its inbox and its role's queue",
    accounts: [Front],
    trusted: false,
    lifeSeconds: CredentialLifetime.Static,
    rows: agentRows,
  }),
  observer: built<HolderScope>({
    summary: "reads all chat, history, presence and the channel registry; publishes nothing",
    accounts: [Front],
    trusted: false,
    lifeSeconds: CredentialLifetime.Static,
    rows: observerRows,
  }),
  admin: built<HolderScope>({
    summary: "an observer that also sees direct messages and anycast, live and past",
    accounts: [Front],
    trusted: false,
    lifeSeconds: CredentialLifetime.Static,
    rows: adminRows,
  }),
  operator: built<HolderScope>({
    summary: "administers the space: credentials, limits, channels and checks",
    accounts: [Front],
    trusted: false,
    lifeSeconds: CredentialLifetime.Static,
    rows: operatorRows,
  }),
  "channel-writer": view<HolderScope>("edits channel settings and nothing else", callerRows),
  "channel-purger": view<HolderScope>("removes the history of one channel", callerRows),
  purger: view<HolderScope>("removes history, of one channel or of all chat", callerRows),
  // A manifest is the space's desired configuration.
  deployer: view<HolderScope>("compares a manifest with the space, and applies it", callerRows),
  "manager-caller": view<ManagerCallerScope>("calls one manager instance and nothing else", managerCallerRows),
  "manager-service": view<HolderScope>("registers the one remote manager of its actor", managerServiceRows),
  // Here and in `session-writer`, a session is an attach session: a two-way stream with an agent (§13.6).
  "session-caller": view<SessionCallerScope>("sends and receives in one session", sessionCallerRows),
  "session-server": view<SessionServerScope>("serves one session", sessionServerRows),
  "handle-holder": view<HandleHolderScope>("calls the commands that one capability handle lends", (scope) => [
    ...handleHolderRows(scope),
    ...(scope.commands.some(({ journal }) => journal) ? callRows(scope, "lent-submitter") : []),
  ]),
  "exact-caller": built<ExactCallerScope>({
    summary: "calls one command on one lifecycle",
    accounts: [Front],
    trusted: false,
    lifeSeconds: MAX_EXACT_SECONDS,
    rows: exactCallerRows,
  }),
  "transfer-writer": view<TransferWriterScope>("uploads one transcript for transfer", transferWriterRows),
  "dm-reader": view<HolderScope>("reads one direct-message inbox with its own durable and nothing else", dmReaderRows),
  service: built<ServiceScope>({
    summary: "serves the registered commands of one user-defined endpoint instance",
    accounts: [Front],
    trusted: false,
    lifeSeconds: CredentialLifetime.Service,
    rows: (scope) => [
      ...serviceRows(scope),
      ...(scope.isUnattended === true ? [...unattendedRows(scope), ...callRows(scope, "unattended-service")] : []),
    ],
  }),
  "remote-manager": built<RemoteManagerScope>({
    summary: "runs one owner's agents on another machine, through the space's own managers",
    accounts: [Front],
    trusted: false,
    lifeSeconds: HOUR,
    rows: remoteManagerRows,
  }),
  "control-manager": built<RemoteManagerScope>({
    summary: "a remote manager that only reports its status and runs no agents",
    accounts: [Front],
    trusted: false,
    lifeSeconds: HOUR,
    rows: controlManagerRows,
  }),
  "environment-bootstrap": view<HolderScope>("registers the manager of one environment", callerRows),
  probe: built<HolderScope>({
    summary: "runs the space checks and nothing else",
    accounts: [Front],
    trusted: false,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: callerRows,
  }),
  provisioner: built<ServeScope>({
    summary: "sets up the space, mints credentials, manages limits and settings",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(provisionerRows, sendHeartbeatRows, servesRows(EndpointName.Provisioner)),
  }),
  "provisioner-desk": built<ServeScope>({
    summary: "the provisioner's second connection, for administrative commands",
    accounts: [Front],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine((scope) => [inbox(Front, scope)], servesRows(EndpointName.Provisioner, "provisioner-desk")),
  }),
  canonicalizer: built<ServeScope>({
    summary: "the provisioner's journal connections: decides on submissions and stores the results of goals",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(canonicalizerRows, poolOwnerRows),
  }),
  ledger: built<HolderScope>({
    summary: "writes the identity ledger: reservations, gates, heads, credential rows",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(ledgerRows, obligationDrainRows),
  }),
  registrar: built<HolderScope>({
    summary: "the provisioner, when it asks the auth service to record a daemon's credentials",
    accounts: [Front],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: callerRows,
  }),
  "auth-callout": built<HolderScope>({
    summary: "answers the broker's auth callout requests",
    accounts: [Auth],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    // The service accepts a request that is 12 seconds old, by a clock that may be 10 behind, and may take 8 to answer.
    replyWithinSeconds: 30,
    rows: authCalloutRows,
  }),
  "auth-ledger": built<HolderScope>({
    summary: "the auth service's ledger: actors, lifecycles, credentials, read ACLs, durables of new lifecycles",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(authLedgerRows, sendHeartbeatRows, delegationRecordRows, obligationDrainRows),
  }),
  "inbox-monitor": built<HolderScope>({
    summary: "the primary auth process: saves the positions of inboxes with one replica, and recreates lost consumers",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: inboxMonitorRows,
  }),
  "ledger-reader": built<HolderScope>({
    summary: "reads the ledger rows that decide a login, those of workflow runs, and for the provisioner, grants",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: ledgerReaderRows,
  }),
  "ledger-scanner": built<ScannerScope>({
    summary: "enumerates one store of the ledger for the primary auth process, through one consumer",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: ledgerScannerRows,
  }),
  "auth-server": built<ServeScope>({
    summary: "serves the commands of the actor ledger",
    accounts: [Front],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(authServerRows, servesRows(EndpointName.Auth)),
  }),
  // An activation creates an actor's lifecycle (§13.1).
  "auth-edge": built<HolderScope>({
    summary: "an auth service instance that requests activations from the primary auth process",
    accounts: [Front],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: callerRows,
  }),
  deprovisioner: built<TargetScope>({
    summary: "deletes one retired lifecycle's resources by exact name",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: deprovisionerRows,
  }),
  "history-purger": built<HolderScope>({
    summary: "carries out one purge of chat history",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: historyPurgerRows,
  }),
  "store-cleaner": built<HolderScope>({
    summary: "the provisioner's connection for keeping removed messages out of the broker's streams and files",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: storeCleanerRows,
  }),
  "state-writer": built<HolderScope>({
    summary: "the provisioner's connection for checkpoints, timers and endpoints' own records",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: stateWriterRows,
  }),
  // Writes the rows that record attach sessions.
  "session-writer": built<HolderScope>({
    summary: "lets the auth service open or close a session",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: sessionWriterRows,
  }),
  "store-upgrader": built<HolderScope>({
    summary: "migrates a space's streams and rows at startup",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: storeUpgraderRows,
  }),
  "stream-creator": built<HolderScope>({
    summary: "the trust program: creates a space's streams",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: streamCreatorRows,
  }),
  "stream-mover": built<HolderScope>({
    summary: "the trust program: moves a space's streams to new brokers",
    accounts: [Store],
    trusted: true,
    lifeSeconds: DAY,
    rows: streamMoverRows,
  }),
  "delivery-watcher": built<DeliveryWatcherScope>({
    summary: "the trust program: finds the deliveries that the broker loses when it applies a changed account",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: deliveryWatcherRows,
  }),
  "request-holder": built<RequestHolderScope>({
    summary: "the launcher: receives the operator's requests while a local space sleeps",
    accounts: [Front],
    trusted: true,
    lifeSeconds: DAY,
    rows: requestHolderRows,
  }),
  "backup-reader": built<HolderScope>({
    summary: "reads the data for a backup; cannot write",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Task,
    rows: backupReaderRows,
  }),
  "space-restorer": built<HolderScope>({
    summary: "restores a backup into a space that is not yet served",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Task,
    rows: spaceRestorerRows,
  }),
  "system-administrator": built<HolderScope>({
    summary: "the trust program: adds accounts, revokes users, checks every server's limits",
    accounts: [System],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: systemAdministratorRows,
  }),
  delivery: built<ServeScope>({
    summary: "handles durable membership, channel copies, anycast and connection checks",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(
      deliveryRows,
      publicationStoreRows,
      sendHeartbeatRows,
      watchHeartbeatRows,
      servesRows(EndpointName.Delivery),
    ),
  }),
  "delivery-reader": built<ServeScope>({
    summary: "the delivery service's read-only connections, for mediated reads",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(deliveryReaderRows, watchRows, servesRows(EndpointName.Delivery, "delivery-reader")),
  }),
  "jetstream-responder": built<HolderScope>({
    summary: "the delivery service's connections that answer standard clients' JetStream API requests",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    replyWithinSeconds: 30,
    maxReplies: MAX_API_BATCH + 1,
    rows: jetstreamResponderRows,
  }),
  "traffic-monitor": built<HolderScope>({
    summary: "the delivery service's connections that find wildcard reply subjects and pulls without an expiry",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: trafficMonitorRows,
  }),
  "request-sender": built<HolderScope>({
    summary: "the delivery service's connection that sends the messages of requests",
    accounts: [Front],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: requestSenderRows,
  }),
  supervisor: built<ServeScope>({
    summary: "serves the manager's commands and requests identities for its agents",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(supervisorRows, sendHeartbeatRows, servesRows(EndpointName.Manager)),
  }),
  workflow: built<ServeScope>({
    summary: "serves the workflow commands, stores run records and reads what runs wait for",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(workflowRows, sendHeartbeatRows, servesRows(EndpointName.Workflow)),
  }),
  "journal-writer": built<HolderScope>({
    summary: "the workflow host's connection that appends to the journals of all runs",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: journalWriterRows,
  }),
  "run-journal": built<HolderScope & { readonly runId: string }>({
    summary: "appends to the journal of one workflow run",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: runJournalRows,
  }),
  "transfer-creator": built<TransferBucketScope>({
    summary: "creates one manager's transfer bucket",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: transferCreatorRows,
  }),
  "transfer-reader": built<TransferBucketScope>({
    summary: "reads and removes the transcripts uploaded for one manager",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: transferReaderRows,
  }),
  "run-pruner": built<HolderScope>({
    summary: "deletes finished workflow runs",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: runPrunerRows,
  }),
  serving: built<ServeScope>({
    summary: "stores commands sent over HTTP and checks callers in the ledger",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(servingRows, sendHeartbeatRows, servesRows(EndpointName.Serving)),
  }),
  "serving-caller": built<ApplicationScope>({
    summary: "delivers commands sent over HTTP to one application",
    accounts: [Front],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: servingCallerRows,
  }),
  a2a: built<ServeScope>({
    summary: "the A2A server: reads the publications, and acts for a caller only with that caller's token",
    accounts: [Front, Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: combine(a2aServerRows, sendHeartbeatRows, servesRows(EndpointName.A2a)),
  }),
  "daemon-entrant": built<HolderScope>({
    summary: "a starting daemon, when it asks the ledger's writer to record its own credentials",
    accounts: [Front],
    trusted: true,
    lifeSeconds: CredentialLifetime.OneShot,
    rows: callerRows,
  }),
  "credential-requester": built<HolderScope>({
    summary: "lets a daemon without signing keys request its own short-lived credentials",
    accounts: [Front],
    trusted: true,
    // It stands in for a signing key, so it must outlast any downtime. A key rotation replaces it.
    lifeSeconds: 3650 * DAY,
    rows: callerRows,
  }),
  "connection-evictor": built<EvictorScope>({
    summary: "lists the connections of one space and closes those of a revoked principal",
    accounts: [System],
    trusted: true,
    lifeSeconds: CredentialLifetime.Static,
    rows: connectionEvictorRows,
  }),
  "membership-rw": built<HolderScope>({
    summary: "writes the membership feed from durable memberships and observed subscriptions",
    accounts: [Store],
    trusted: true,
    lifeSeconds: CredentialLifetime.Host,
    rows: membershipRwRows,
  }),
  "membership-observer": built<ObserverScope>({
    summary: "lists connections and subscriptions in one space's front account",
    accounts: [System],
    trusted: true,
    lifeSeconds: CredentialLifetime.Static,
    rows: membershipObserverRows,
  }),
  teardown: unbuilt("removes a whole space"),
  issuer: unbuilt("reads the ledger for the exchange"),
  "run-admitter": unbuilt("admits one workflow run"),
  "retirement-requester": unbuilt("requests the retirement of one lifecycle"),
  // These would finish or cancel "drained work": what is still queued for a retiring lifecycle (§13.1, §13.8). Each
  // operation would get its own credential.
  "commit-applier": unbuilt("commits the result of work that was accepted for a retiring actor"),
  "pool-route-reconciler": unbuilt("finishes routing drained work to its pool"),
  "effects-canceller": unbuilt("cancels effects of drained work"),
  "pool-cleaner": unbuilt("settles a retired lifecycle's work in the named pools"),
  "settlement-executor": unbuilt("settles expired and orphaned work items in one pool"),
} as const satisfies Record<string, Built<never> | Unbuilt> & Record<CallerProfile, Built<never>>;

export type ProfileName = keyof typeof PROFILES;
export type BuiltProfile = {
  [Name in ProfileName]: (typeof PROFILES)[Name] extends Built<never> ? Name : never;
}[ProfileName];
export type ScopeOf<Name extends BuiltProfile> = Parameters<(typeof PROFILES)[Name]["rows"]>[0];

/** Whether credentials can be minted for this profile. */
export function isBuilt(name: string): name is BuiltProfile {
  return Object.hasOwn(PROFILES, name) && PROFILES[name as ProfileName].state === "built";
}

/** Lists a profile's permissions for the credential holder that `scope` describes. */
export function profileRows<Name extends BuiltProfile>(name: Name, scope: ScopeOf<Name>): Row[] {
  const profile = PROFILES[name] as unknown as Built<ScopeOf<Name>>;
  // No command lists a profile that is not a `CallerProfile`.
  return [...profile.rows(scope), ...plainInboxRows(scope), ...callRows(scope, name as CallerProfile)];
}
