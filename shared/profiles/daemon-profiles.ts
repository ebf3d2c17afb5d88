/**
 * NATS permissions for daemons and endpoint instances. Each `…Rows` function lists the permissions of one profile in
 * `matrix.ts`, or of one of its jobs. Its `scope` argument says whom the credential is for.
 *
 * A daemon serves commands in the front account and accesses its data in the store account, so each permission names
 * its account. No profile allows a bare `>`.
 *
 * Streams: `task` holds role requests, `dlv` members' copies of posts, `epj` submissions, `epf` facts, `epw` pool
 * items, `epr` instances' status reports and `epc` contracts.
 */
import { DESCRIBE, EndpointName, endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import { isCoreEndpoint, isDeclarableCommand } from "../endpoints/contract/wire/names.ts";
import { planeGrants } from "../endpoints/contract/wire/planes.ts";
import { forAnyCommand } from "../endpoints/contract/wire/rail-grants.ts";
import { badRequest } from "../core/contract/errors.ts";
import { jsAck, jsApi, kvAll, kvKey, sys } from "../core/contract/broker-subjects.ts";
import {
  type BucketKey,
  bucketStream,
  dlvDurable,
  dmDurable,
  leaseGrant,
  recordWriterDurable,
  type ScannedStore,
  scannedStream,
  scannerConsumer,
  spaceNames,
} from "../core/contract/names.ts";
import type { Principal } from "../core/contract/principals.ts";
import { ledgerKey } from "../identity/rows/ledger.ts";
import { actorKey } from "../identity/rows/actors.ts";
import { CHAT_FAMILIES } from "../identity/rows/chat-sessions.ts";
import { recordFilter } from "../endpoints/rows/record-kinds.ts";
import { statusReportFilter } from "../endpoints/contract/wire/status-rail.ts";
import { LIVE_QUEUE, Plane, TAKE_QUEUE, spaceSubjects } from "../core/contract/subjects.ts";
import {
  PROVISIONER_ADMIN_COMMANDS,
  AnchorCommand,
  ServiceCommand,
  TraitCommand,
  AuthCommand,
  EVICTION_COMMANDS,
  DeliveryCommand,
  EDGE_COMMANDS,
  HANDLE_CHECK,
  ProvisionerCommand,
  ReadCommand,
  RELOAD_COMMANDS,
  POOLS_COMMAND,
  TransferCommand,
} from "../core/contract/command-names.ts";
import { executorRows, obligationDrainRows } from "../actions/permissions.ts";
import { Account, type Row, pub, queueSub, sub, inbox, type HolderScope } from "../core/contract/permission-row.ts";
import { StateCommand } from "../checkpoints/contract/commands.ts";
import { watchRows } from "../checkpoints/permissions.ts";
import { DELEGATION_COMMANDS, delegationRecordRows } from "../delegation/permissions.ts";
import { AUTHORITY_COMMANDS, authorityEdgeRows } from "../agents/permissions/remote-manager.ts";
import { RetentionCommand } from "../spaces/contract/retention.ts";
import { type ServeScope, serveRows } from "../endpoints/permissions.ts";

/** An instance of a user-defined endpoint and its registered commands. */
export type ServiceScope = ServeScope & { readonly endpoint: string; readonly commands: readonly string[] };

/** Public keys of the accounts whose connections the holder may list. */
export type EvictorScope = HolderScope & { readonly spaceAccounts: readonly string[] };

/** The one lifecycle a deprovisioner may clean up (§13.1 teardown credentials). */
export type TargetScope = HolderScope & { readonly target: { readonly principal: Principal; readonly uid: string } };

const { Front: front, Store: store, Auth: auth } = Account;

/** Queue group shared by the auth callout responders (§10). */
export const CALLOUT_QUEUE = "callout";

/**
 * Grants for an instance of a user-defined endpoint. It can serve requests but cannot make calls or read data; its
 * process uses a separate actor connection for that.
 */
export function serviceRows(scope: ServiceScope): Row[] {
  const { space, endpoint, instanceId, epoch, commands } = scope;
  if (isCoreEndpoint(endpoint) || !commands.every(isDeclarableCommand)) {
    throw badRequest("a service cannot serve a built-in endpoint or a reserved command");
  }
  const { timer, record } = planeGrants(space, { endpoint, instanceId, epoch });
  return [
    inbox(front, scope),
    ...compactServeRows(scope, [...new Set([...commands, DESCRIBE])]),
    ...executorRows(scope),
    pub(front, timer, "schedule own timers"),
    pub(front, record, "publish own records"),
  ];
}

/** Leaves room in a JWT for its encoding and other permissions. Enough for about 80 commands. */
const MAX_SERVE_BYTES = 36 * 1024;

/** Lists each command if they all fit in a JWT. Otherwise allows receiving any command of this one endpoint. */
function compactServeRows(scope: ServiceScope, commands: readonly string[]): Row[] {
  const rows = serveRows(scope, scope.endpoint, commands);
  const bytes = rows.reduce((sum, row) => sum + row.subject.length + ("queue" in row ? scope.endpoint.length : 0), 0);
  if (bytes <= MAX_SERVE_BYTES) return rows;
  return serveRows(scope, scope.endpoint, [DESCRIBE]).map((row) =>
    row.op === "sub" ? { ...row, subject: forAnyCommand(row.subject) } : row,
  );
}

const READ_BUCKETS: readonly BucketKey[] = ["channels", "acl", "leases", "records"];

const WRITE_BUCKETS: readonly BucketKey[] = ["channels", "leases"];

const GENERAL_COMMANDS = Object.values(ProvisionerCommand).filter(
  (command) => !PROVISIONER_ADMIN_COMMANDS.includes(command),
);

/** Grants for the provisioner's second front connection, which serves administrative commands. */
export function provisionerAdminRows(scope: ServeScope): Row[] {
  return [
    inbox(front, scope),
    ...serveRows(scope, EndpointName.Provisioner, [...PROVISIONER_ADMIN_COMMANDS, RetentionCommand.Limits]),
  ];
}

export function provisionerRows(scope: ServeScope): Row[] {
  const names = spaceNames(scope.space);
  const streams = [...Object.values(names).filter((name) => typeof name === "string"), ...allBuckets(scope.space)];
  return [
    inbox(front, scope),
    ...serveRows(scope, EndpointName.Provisioner, [
      ...GENERAL_COMMANDS,
      ...Object.values(StateCommand),
      ...Object.values(AnchorCommand),
      ...Object.values(TraitCommand),
      ServiceCommand.Service,
      POOLS_COMMAND,
      TransferCommand.Bucket,
      RetentionCommand.PruneRuns,
      RetentionCommand.ReleaseReserve,
      HANDLE_CHECK,
      DESCRIBE,
    ]),
    pub(front, sys.ownConnections, "§13.1 check whether an instance's predecessor is connected"),
    sub(front, endpointSubjects(scope.space).replyGrant(scope.holder), "§13.2 reply rail"),
    ...evictionRows(scope),
    inbox(store, scope),
    pub(store, jsApi.info, "read account limits for space checks"),
    ...streams.flatMap((stream) => [
      pub(store, jsApi.streamCreate(stream), "§8 space setup"),
      pub(store, jsApi.streamInfo(stream), "verify stream configuration"),
    ]),
    ...[names.chat, names.dm, names.dlv].map((stream) => pub(store, jsApi.streamUpdate(stream), "§8 history limits")),
    pub(
      store,
      jsApi.consumerCreateFiltered(names.chat, "*", spaceSubjects(scope.space).chatAll),
      "§8 preview an age limit",
    ),
    ...[names.dm, names.dlv, names.task].flatMap((stream) => [
      pub(store, `${jsApi.consumerCreate(stream, "*")}.>`, "§8 durables per lifecycle and role"),
      pub(store, jsApi.consumerInfo(stream, "*"), "§8 verify consumer configuration"),
      pub(store, jsApi.consumerList(stream), "count unacknowledged messages for space checks"),
      pub(store, jsApi.consumerReset(stream, "*"), "rewind consumers after a stream rollback"),
    ]),
    ...[names.epj, names.epf, names.epw].flatMap((stream) =>
      [jsApi.consumerList(stream), jsApi.consumerInfo(stream, "*"), jsApi.consumerReset(stream, "*")].map((subject) =>
        pub(store, subject, "rewind consumers after a stream rollback"),
      ),
    ),
    ...READ_BUCKETS.flatMap((key) => {
      const stream = bucketStream(names.bucket[key]);
      return [
        pub(store, jsApi.messageGet(stream), "leader read of a row"),
        pub(store, jsApi.directGet(stream), "paged read of rows"),
      ];
    }),
    ...WRITE_BUCKETS.map((key) => pub(store, kvKey(names.bucket[key], ">"), "rows this daemon owns")),
    pub(store, jsApi.messageDelete(bucketStream(names.bucket.leases)), "release the storage reserve"),
    ...[recordFilter("svc", "spec"), recordFilter("svc", "status"), recordFilter("govern")].map((filter) =>
      pub(store, kvKey(names.bucket.records, filter), "write service records and governance heads"),
    ),
    pub(store, spaceSubjects(scope.space).epcAll, "publish contracts"),
    pub(store, jsApi.messageGet(names.epc), "read published contracts"),
    ...recordWriterRows(scope.space),
  ];
}

/** Allows one durable consumer, filtered to instance status reports. */
function recordWriterRows(space: string): Row[] {
  const { epr } = spaceNames(space);
  const durable = recordWriterDurable(space, "svc");
  const why = "consume instance status reports";
  return [
    pub(store, jsApi.consumerCreateFiltered(epr, durable, statusReportFilter(space)), why),
    pub(store, jsApi.consumerInfo(epr, durable), why),
    pub(store, jsApi.next(epr, durable), why),
    pub(store, jsAck.of(epr, durable), why),
    pub(store, jsApi.consumerList(epr), "detect a stream rollback"),
    pub(store, jsApi.consumerReset(epr, durable), "rewind the consumer after a stream rollback"),
  ];
}

/** Allows disconnecting a revoked principal and verifying that it is gone (§13.1). */
function evictionRows({ space, holder }: HolderScope): Row[] {
  const ep = endpointSubjects(space);
  return EVICTION_COMMANDS.map((command) =>
    pub(front, ep.oneGrant(EndpointName.Delivery, command, holder), "§13.1 takeover barrier, eviction"),
  );
}

function allBuckets(space: string): string[] {
  return Object.values(spaceNames(space).bucket).map(bucketStream);
}

/** Ledger key prefixes for who owns an endpoint name, and for each instance's gate and credentials (§13.1). */
const SERVING_FAMILIES = ["servicename", "epgate", "epcred", "eplogin"] as const;

/** Ledger key prefixes for each handle's gate and for the credentials obtained with that handle (§13.1). */
const SOURCE_FAMILIES = ["srcgate", "bysrc"] as const;

/** Allows writing every row of an issuance (§13.15; see `issued-rows.ts`). */
function issuedRows(space: string): Row[] {
  const { issued, accepted } = spaceNames(space).bucket;
  const why = "§13.15 issued authority";
  return [
    ...["v1", "attempt.v1", "bysource.v1"].map((family) => pub(store, kvKey(issued, `${family}.>`), why)),
    pub(store, kvKey(accepted, "accepted.v1.*"), why),
  ];
}

/** Grants for the provisioner's ledger connection. With sign-in, the auth service writes the ledger instead. */
export function ledgerRows(scope: HolderScope): Row[] {
  const { bucket } = spaceNames(scope.space);
  const stores = [bucket.auth, bucket.records, bucket.acl, bucket.issued, bucket.accepted].map(bucketStream);
  return [
    inbox(store, scope),
    ...stores.flatMap((stream) => [
      pub(store, jsApi.streamInfo(stream), "verify stream configuration"),
      pub(store, jsApi.messageGet(stream), "§13.9 leader reads"),
    ]),
    ...issuedRows(scope.space),
    ...obligationDrainRows(scope.space),
    ...["gate", "cred", "stage", ...SOURCE_FAMILIES, ...SERVING_FAMILIES].map((family) =>
      pub(store, kvKey(bucket.auth, `${family}.>`), "§13.1 ledger rows"),
    ),
    ...["uid", "lifecycle", "frontier"].map((family) =>
      pub(store, kvKey(bucket.records, `${family}.>`), "§13.1 reservation, head, frontier"),
    ),
    pub(store, kvKey(bucket.acl, ">"), "write each lifecycle's read ACL"),
  ];
}

/** Grants for the auth callout responder (§10). It can publish only one reply to each request. */
export function authCalloutRows(scope: HolderScope): Row[] {
  return [inbox(auth, scope), queueSub(auth, sys.userAuth, CALLOUT_QUEUE, "§10 callout, shared by its responders")];
}

/** Key prefixes that the auth service writes (§10, §13.1). `../identity/rows/families.ts` explains the first list. */
const AUTH_FAMILIES = [
  "gate",
  "cred",
  "stage",
  "actor",
  "natkey",
  "rungrant",
  ...SOURCE_FAMILIES,
  ...SERVING_FAMILIES,
  ...CHAT_FAMILIES,
] as const;
const RECORD_FAMILIES = ["uid", "lifecycle", "frontier"] as const;

/** Store grants for the auth service: the ledger, and the consumers that a new lifecycle needs. */
export function authLedgerRows(scope: HolderScope): Row[] {
  const names = spaceNames(scope.space);
  const { bucket } = names;
  // The sessions bucket lists two-way streams with endpoints. This connection only reads it (§10).
  const { auth, records, acl, sessions, issued, accepted } = bucket;
  const stores = [auth, records, acl, sessions, issued, accepted].map(bucketStream);
  const durables = [names.dm, names.dlv, names.task];
  return [
    inbox(store, scope),
    ...stores.flatMap((stream) => [
      pub(store, jsApi.streamInfo(stream), "verify stream configuration"),
      pub(store, jsApi.messageGet(stream), "§13.9 leader reads"),
    ]),
    pub(store, jsApi.messageGet(bucketStream(bucket.channels)), "read space settings"),
    pub(store, kvKey(bucket.auth, actorKey.plane), "claim the authority plane"),
    pub(store, sys.ownConnections, "check whether the claim holder is connected"),
    pub(store, sys.ping("STATSZ"), "check that every server answered"),
    ...AUTH_FAMILIES.map((family) => pub(store, kvKey(bucket.auth, `${family}.>`), "§10 and §13.1 ledger rows")),
    ...delegationRecordRows(scope.space),
    pub(store, kvKey(bucket.records, recordFilter("authority")), "§13.1 instance authorities"),
    ...RECORD_FAMILIES.map((family) =>
      pub(store, kvKey(bucket.records, `${family}.>`), "§13.1 reservation, head, frontier"),
    ),
    pub(store, kvKey(bucket.acl, ">"), "write each lifecycle's read ACL"),
    ...issuedRows(scope.space),
    ...obligationDrainRows(scope.space),
    ...[names.chat, ...durables].map((stream) =>
      pub(store, jsApi.streamInfo(stream), "§8 inbox start sequence, §13.1 retirement frontier"),
    ),
    ...durables.flatMap((stream) => [
      pub(store, `${jsApi.consumerCreate(stream, "*")}.>`, "§8 durables per lifecycle and role"),
      pub(store, jsApi.consumerInfo(stream, "*"), "§8 verify consumer configuration"),
    ]),
  ];
}

/**
 * Grants for reading the rows that decide a login. Keep the list short: the broker copies the caller's JWT into every
 * JetStream API request and parses it again.
 */
export function ledgerReaderRows(scope: HolderScope): Row[] {
  const { auth, records, sessions } = spaceNames(scope.space).bucket;
  const streams = [auth, records, sessions].map(bucketStream);
  return [inbox(store, scope), ...streams.map((stream) => pub(store, jsApi.messageGet(stream), "§13.9 leader reads"))];
}

/** Selects the store that a ledger scanner enumerates. */
export type ScannerScope = HolderScope & { readonly scans: ScannedStore };

/** A scanner can only create, pull from and delete one named consumer on one stream. */
export function ledgerScannerRows(scope: ScannerScope): Row[] {
  const { space, scans } = scope;
  const [stream, consumer] = [scannedStream(space, scans), scannerConsumer(space, scans)];
  const why = "scan the ledger through one named consumer";
  return [
    inbox(store, scope),
    pub(store, jsApi.consumerCreate(stream, consumer), why),
    pub(store, jsApi.next(stream, consumer), why),
    pub(store, jsApi.consumerDelete(stream, consumer), why),
  ];
}

/** Front grants for the auth service, which serves the actor management commands. */
export function authServerRows(scope: ServeScope): Row[] {
  const ep = endpointSubjects(scope.space);
  return [
    inbox(front, scope),
    ...serveRows(scope, EndpointName.Auth, [
      ...Object.values(AuthCommand),
      ...DELEGATION_COMMANDS,
      ...AUTHORITY_COMMANDS,
      ServiceCommand.Authority,
      RetentionCommand.PruneIdentities,
      DESCRIBE,
    ]),
    pub(front, sys.ownConnections, "§13.1 check whether a retired lifecycle is still connected"),
    sub(front, ep.replyGrant(scope.holder), "§13.2 reply rail"),
    pub(front, ep.oneGrant(EndpointName.Provisioner, ProvisionerCommand.Register, scope.holder), "service record"),
    ...evictionRows(scope),
    pub(
      front,
      ep.oneGrant(EndpointName.Delivery, DeliveryCommand.AclSwept, scope.holder),
      "§8 confirm cleanup after narrowing a read ACL",
    ),
    ...RELOAD_COMMANDS.map((command) =>
      pub(front, ep.oneGrant(EndpointName.Delivery, command, scope.holder), "reload renewed credentials"),
    ),
    ...edgeCallRows(scope),
    ...authorityEdgeRows(scope),
  ];
}

/** Grants for an auth edge, which asks the process that holds the authority plane to write ledger rows for it. */
export function authEdgeRows(scope: HolderScope): Row[] {
  return [
    inbox(front, scope),
    sub(front, endpointSubjects(scope.space).replyGrant(scope.holder), "§13.2 reply rail"),
    ...edgeCallRows(scope),
    ...authorityEdgeRows(scope),
  ];
}

/** Allows asking the authority plane to enrol an actor or open a chat session. */
function edgeCallRows({ space, holder }: HolderScope): Row[] {
  const ep = endpointSubjects(space);
  return EDGE_COMMANDS.map((command) =>
    pub(front, ep.oneGrant(EndpointName.Auth, command, holder), "request activation from the authority plane"),
  );
}

/** Buckets that the delivery service bases its decisions on. */
const DELIVERY_READS: readonly BucketKey[] = ["acl", "members", "channels", "presence", "leases"];

/** Buckets that it reads only for display (§8). */
const DELIVERY_DISPLAY_READS: readonly BucketKey[] = ["membership"];

/** Grants for the delivery service's main front and store connections. */
export function deliveryRows(scope: ServeScope): Row[] {
  const ep = endpointSubjects(scope.space);
  return [
    inbox(front, scope),
    ...serveRows(scope, EndpointName.Delivery, [...Object.values(DeliveryCommand), DESCRIBE]),
    sub(front, ep.replyGrant(scope.holder), "§13.2 reply rail"),
    pub(front, ep.oneGrant(EndpointName.Provisioner, ProvisionerCommand.Register, scope.holder), "service record"),
    inbox(store, scope),
    ...livenessRows(scope),
    ...anycastRows(scope),
    ...fanoutRows(scope),
    ...deliveryStatusRows(scope),
  ];
}

/** Buckets that a mediated read pages through. */
const MEDIATED_PAGES: readonly BucketKey[] = ["channels", "presence", "records", "acl", "members"];
/** Buckets in which mediated reads fetch single rows from the leader. */
const MEDIATED_ROWS: readonly BucketKey[] = ["acl", "channels", "records"];

/** Grants for the delivery service's read-only front and store connections, which serve mediated reads. */
export function deliveryReaderRows(scope: ServeScope): Row[] {
  const names = spaceNames(scope.space);
  const streamOf = (key: BucketKey): string => bucketStream(names.bucket[key]);
  return [
    inbox(front, scope),
    ...serveRows(scope, EndpointName.Delivery, Object.values(ReadCommand)),
    inbox(store, scope),
    pub(store, jsApi.streamInfo(names.chat), "§7 read the frontier and history bounds"),
    pub(store, jsApi.directGet(names.chat), "§9 mediated history, paged"),
    pub(store, jsApi.messageGet(names.dm), "§9 mediated history of direct messages"),
    pub(store, jsApi.consumerInfo(names.dm, "*"), "first sequence of an actor's direct messages"),
    pub(store, jsApi.streamInfo(names.dm), "last sequence of direct messages"),
    pub(store, jsApi.messageGet(names.epc), "read contract artifacts"),
    ...[jsApi.messageGet(names.epf), jsApi.directGet(names.epf)].map((subject) =>
      pub(store, subject, "§13.4 read a caller's goals"),
    ),
    ...MEDIATED_ROWS.map((key) => pub(store, jsApi.messageGet(streamOf(key)), "leader read of a row")),
    ...watchRows(scope.space),
    ...MEDIATED_PAGES.map((key) => pub(store, jsApi.directGet(streamOf(key)), "paged read of rows")),
  ];
}

/** Allows answering liveness probes for the delivery plane (§6.1). */
function livenessRows({ space }: ServeScope): Row[] {
  const subjects = spaceSubjects(space);
  return [
    queueSub(front, subjects.liveServe(Plane.Delivery), LIVE_QUEUE(Plane.Delivery), "§6.1 liveness, serve filter"),
    pub(front, subjects.liveServeReply(Plane.Delivery), "§6.1 liveness, answers"),
  ];
}

/** Fan-out reads posts, ACLs and memberships. It writes copies, progress markers, memberships and group leases. */
function fanoutRows({ space }: ServeScope): Row[] {
  const subjects = spaceSubjects(space);
  const names = spaceNames(space);
  return [
    ...[subjects.chatAll, kvAll(names.bucket.acl)].map((subject) =>
      sub(store, subject, "§4 fan-out, wake on new posts and ACL changes"),
    ),
    pub(store, jsApi.directGet(names.chat), "§4 fan-out, posts in order"),
    ...[names.chat, names.dlv].flatMap((stream) => [
      pub(store, jsApi.messageGet(stream), "§4 fan-out, leader reads of posts, markers and copies"),
      pub(store, jsApi.streamInfo(stream), "§7 read the frontier, §8 read the retention limit for copies"),
    ]),
    pub(store, jsApi.messageDelete(names.dlv), "§8 delete copies outside a narrowed read ACL"),
    sub(front, subjects.handledAll, "§8 receive reports of posts handled live"),
    pub(store, jsApi.directGet(names.dlv), "§8 read a member's copies in pages"),
    pub(store, jsApi.consumerReset(names.dlv, "*"), "§8 acknowledge a page of copies"),
    pub(store, subjects.dlvAll, "§8 write channel copies"),
    pub(store, subjects.dlvMarkers, "§8 write group progress markers"),
    ...[...DELIVERY_READS, ...DELIVERY_DISPLAY_READS]
      .map((key) => bucketStream(names.bucket[key]))
      .flatMap((stream) => [
        pub(store, jsApi.messageGet(stream), "leader read of a row"),
        pub(store, jsApi.directGet(stream), "paged read of rows"),
      ]),
    pub(store, kvKey(names.bucket.members, ">"), "§7 durable membership"),
    pub(store, jsApi.streamInfo(bucketStream(names.bucket.membership)), "§8 read the membership feed's age"),
    pub(store, jsApi.streamInfo(bucketStream(names.bucket.leases)), "read the broker's clock"),
    pub(store, kvKey(names.bucket.leases, leaseGrant("delivery")), "hold member group leases"),
  ];
}

/** Delivery status needs consumer positions and the broker's clock. */
function deliveryStatusRows({ space }: ServeScope): Row[] {
  const { dm, dlv, task } = spaceNames(space);
  return [
    ...[dm, dlv, task].map((stream) =>
      pub(store, jsApi.consumerInfo(stream, "*"), "§8 delivery status, consumer counts"),
    ),
    pub(store, jsApi.streamInfo(dm), "§8 delivery status, stored messages"),
  ];
}

/** Allows serving anycast takes, storing their records and notifying senders (§8.1). */
function anycastRows({ space, holder }: ServeScope): Row[] {
  const subjects = spaceSubjects(space);
  const names = spaceNames(space);
  const stream = bucketStream(names.bucket.anycast);
  return [
    queueSub(front, subjects.takeServe, TAKE_QUEUE, "§8.1 receive takes"),
    pub(front, subjects.takeServeReply, "§8.1 reply to takes"),
    pub(store, jsApi.streamInfo(names.task), "§8.1 creation time, before and after a read"),
    pub(store, jsApi.messageGet(names.task), "§8.1 the stored request, leader read"),
    pub(store, jsApi.consumerList(names.task), "§8.1 count unacknowledged requests for alerts"),
    pub(store, jsApi.messageDelete(names.task), "§8.1 delete a cancelled request"),
    pub(store, jsApi.messageGet(stream), "§8.1 records, leader read"),
    pub(store, jsApi.directGet(stream), "§8.1 records, paged, for the sweep"),
    pub(store, jsApi.messageDelete(stream), "§8.1 delete a record by revision"),
    pub(store, kvKey(names.bucket.anycast, "r.>"), "§8.1 records"),
    pub(store, subjects.instGrant(holder.principal), "§8.1 send notices as itself"),
    pub(store, jsApi.messageGet(names.dm), "§8.1 read the original of a duplicate notice"),
  ];
}

/** Lets a starting daemon ask for its credentials to be recorded in the ledger, and nothing else. */
export function daemonBootstrapRows(scope: HolderScope): Row[] {
  const ep = endpointSubjects(scope.space);
  return [
    inbox(front, scope),
    sub(front, ep.replyGrant(scope.holder), "§13.2 reply rail"),
    pub(
      front,
      ep.oneGrant(EndpointName.Auth, AuthCommand.DaemonEnter, scope.holder),
      "record credentials in a space with sign-in",
    ),
    pub(
      front,
      ep.oneGrant(EndpointName.Provisioner, ProvisionerCommand.DaemonEnter, scope.holder),
      "record credentials in a space without sign-in",
    ),
  ];
}

/** Grants for the short-lived connection on which a daemon asks the auth service to write ledger rows for it. */
export function registrarRows(scope: HolderScope): Row[] {
  const ep = endpointSubjects(scope.space);
  return [
    inbox(front, scope),
    sub(front, ep.replyGrant(scope.holder), "§13.2 reply rail"),
    ...[AuthCommand.DaemonEnter, AuthCommand.Serving, AuthCommand.InstanceLogin, ServiceCommand.Authority].map(
      (command) => pub(front, ep.oneGrant(EndpointName.Auth, command, scope.holder), "request ledger writes"),
    ),
  ];
}

/** Allows deleting one retired lifecycle's resources by exact name, so a later actor with the same alias is safe. */
export function deprovisionerRows(scope: TargetScope): Row[] {
  const names = spaceNames(scope.space);
  const { principal, uid } = scope.target;
  return [
    inbox(store, scope),
    pub(store, jsApi.consumerDelete(names.dm, dmDurable(principal, uid)), "§13.1 exact teardown"),
    pub(store, jsApi.consumerDelete(names.dlv, dlvDurable(principal, uid)), "§13.1 exact teardown"),
    pub(store, kvKey(names.bucket.acl, ledgerKey.acl(principal, uid)), "§13.1 exact teardown"),
  ];
}

/** Grants for a single purge of chat history. */
export function historyPurgerRows(scope: HolderScope): Row[] {
  const { chat } = spaceNames(scope.space);
  return [inbox(store, scope), pub(store, jsApi.streamPurge(chat), "purge chat history")];
}

/** Grants for upgrading the streams of facts and protected rows that an earlier version created. */
export function storeUpgraderRows(scope: HolderScope): Row[] {
  const { bucket, epf } = spaceNames(scope.space);
  return [
    inbox(store, scope),
    ...[epf, ...[bucket.auth, bucket.records, bucket.admission, bucket.workflow].map(bucketStream)].flatMap(
      (stream) => [
        pub(store, jsApi.streamInfo(stream), "verify stream configuration"),
        pub(store, jsApi.streamUpdate(stream), "upgrade stream configuration"),
      ],
    ),
  ];
}

/** System account grants for the trust program: update account claims and read server settings. */
export function systemAdministratorRows(scope: HolderScope): Row[] {
  const { System: system } = Account;
  return [
    inbox(system, scope),
    pub(system, sys.claimsUpdate, "resolver: add or change an account"),
    pub(system, sys.claimsLookup("*"), "resolver: verify the stored account JWT"),
    pub(system, sys.ping("VARZ"), "read each server's control line and payload limits"),
    pub(system, sys.ping("STATSZ"), "check that every server answered"),
    pub(system, sys.ping("CONNZ"), "list connections after a revocation"),
  ];
}

/**
 * Allows closing a revoked principal's connections and verifying the result (§13.1). Listing is limited to one space's
 * accounts. KICK cannot be limited that way because its target is in the request body.
 */
export function connectionEvictorRows(scope: EvictorScope): Row[] {
  const { System: system } = Account;
  return [
    inbox(system, scope),
    pub(system, sys.ping("STATSZ"), "§13.1 list servers"),
    ...scope.spaceAccounts.map((account) =>
      pub(system, sys.accountConnections(account), "§13.1 list connections in this space's accounts"),
    ),
    pub(system, sys.server("*", "KICK"), "§13.1 close a connection"),
  ];
}
