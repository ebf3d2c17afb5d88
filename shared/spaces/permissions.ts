/**
 * NATS permissions for setting up and maintaining a space.
 *
 * Streams: `task` holds role requests, `dlv` members' copies of posts, `epj` submissions, `epf` facts, `epw` pool
 * items, `epr` instances' status reports and `epc` contracts.
 */
import { IMPORT_REPLIES, jsAck, jsApi, kvAll, kvKey, sys } from "../core/contract/broker-subjects.ts";
import { type BucketKey, bucketStream, recordWriterDurable, spaceNames } from "../core/contract/names.ts";
import { recordFilter } from "../endpoints/rows/record-kinds.ts";
import { statusReportFilter } from "../endpoints/contract/wire/status-rail.ts";
import { EndpointName } from "../endpoints/contract/wire/names.ts";
import { callerRequestFilter } from "../endpoints/contract/wire/rail-grants.ts";
import type { Caller } from "../core/contract/principals.ts";
import { LIVE_QUEUE, ProbedService, spaceSubjects } from "../core/contract/subjects.ts";
import { Account, type Row, pub, queueSub, sub, inbox, type HolderScope } from "../core/contract/permission-row.ts";
import { type ServeScope, callerRows } from "../endpoints/permissions.ts";
import { pulledStreams, streamNamesExport } from "../core/contract/exports.ts";
import { SPACE_KEY } from "../messaging/contract/channel-config.ts";
import { watchedStreams, streamsWithText } from "./contract/cleaned-streams.ts";
import { SPACE_VERSION_KEY } from "./rows.ts";

const { Front: front, Store: store } = Account;

const READ_BUCKETS: readonly BucketKey[] = ["channels", "acl", "members", "leases", "records"];

const WRITE_BUCKETS: readonly BucketKey[] = ["channels", "leases"];

export function provisionerRows(scope: ServeScope): Row[] {
  const names = spaceNames(scope.space);
  return [
    ...callerRows(scope),
    pub(front, sys.ownConnections, "§13.1 check whether an instance's predecessor is connected"),
    inbox(store, scope),
    pub(store, jsApi.info, "read account limits for space checks"),
    pub(store, sys.ping("STATSZ"), "name the servers that do not answer"),
    ...streamSetupRows(scope.space),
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
    pub(store, kvKey(names.bucket.records, SPACE_VERSION_KEY), "record the finished migrations"),
    pub(store, spaceSubjects(scope.space).epcAll, "publish contracts"),
    pub(store, jsApi.messageGet(names.epc), "read published contracts"),
    pub(store, jsApi.directGet(names.epc), "check the built-in contracts"),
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

function streamSetupRows(space: string): Row[] {
  const { bucket, ...streams } = spaceNames(space);
  return [...Object.values(streams), ...Object.values(bucket).map(bucketStream)].flatMap((stream) => [
    pub(store, jsApi.streamCreate(stream), "§8 space setup"),
    pub(store, jsApi.streamInfo(stream), "verify stream configuration"),
  ]);
}

/** Grants with which the trust program creates a space's streams. */
export function streamCreatorRows(scope: HolderScope): Row[] {
  return [inbox(store, scope), ...streamSetupRows(scope.space)];
}

/** Grants with which the trust program moves a space to new brokers. They cover the streams of endpoints' transfers too. */
export function streamMoverRows(scope: HolderScope): Row[] {
  const { bucket } = spaceNames(scope.space);
  return [
    inbox(store, scope),
    ...[jsApi.streamNames, jsApi.streamSnapshot("*"), jsApi.streamRestore("*"), jsApi.snapshotChunks].map((subject) =>
      pub(store, subject, "copy every stream"),
    ),
    pub(store, jsApi.streamUpdate("*"), "add replicas"),
    pub(store, jsApi.streamDelete("*"), "remove a partial copy"),
    ...[jsApi.streamInfo("*"), jsApi.messageGet("*"), jsApi.consumerList("*")].map((subject) =>
      pub(store, subject, "compare the copy with the original"),
    ),
    pub(store, kvKey(bucket.channels, SPACE_KEY), "update the space's replica count"),
    ...[bucket.anycast, bucket.leases].map((name) =>
      pub(store, kvKey(name, ">"), "update the rows that describe the streams"),
    ),
  ];
}

/** `inboxes` are the prefixes of clients' reply inboxes. */
export type DeliveryWatcherScope = HolderScope & { readonly inboxes: readonly string[] };

/** Grants with which the trust program finds the deliveries that the broker loses when the store account changes. */
export function deliveryWatcherRows(scope: DeliveryWatcherScope): Row[] {
  return [
    inbox(front, scope),
    inbox(store, scope),
    pub(front, sys.ping("STATSZ"), "check that every server answers"),
    sub(store, IMPORT_REPLIES, "see deliveries leave the store"),
    ...scope.inboxes.map((prefix) => sub(front, `${prefix}.>`, "see deliveries reach a client")),
    ...pulledStreams(scope.space).flatMap((stream) => [
      sub(front, jsApi.next(stream, "*"), "see new pulls"),
      sub(front, jsAck.stream(stream), "see new pulls"),
      pub(store, jsApi.consumerList(stream), "count open pulls"),
      pub(store, jsAck.stream(stream), "have a lost delivery repeated"),
    ]),
  ];
}

export type RequestHolderScope = HolderScope & { readonly operator: Caller };

/** The subjects of the operator's requests, each with the queue group in which the daemons receive it. */
export function operatorRequestFilters(space: string, operator: Caller): { subject: string; queue: string }[] {
  return [
    ...Object.values(EndpointName).map((endpoint) => callerRequestFilter(space, operator, endpoint)),
    ...Object.values(ProbedService).map((service) => ({
      subject: spaceSubjects(space).live(service, operator.principal),
      queue: LIVE_QUEUE(service),
    })),
  ];
}

/** Grants with which the launcher receives the operator's requests while a space sleeps. It cannot answer them. */
export function requestHolderRows(scope: RequestHolderScope): Row[] {
  return [
    inbox(front, scope),
    ...operatorRequestFilters(scope.space, scope.operator).map(({ subject, queue }) =>
      queueSub(front, subject, queue, "wake the space, and keep the request until then"),
    ),
  ];
}

/** Grants for the checks of `cotal doctor` that must work while no daemon answers. */
export function brokerCheckRows(space: string): Row[] {
  return [
    pub(front, sys.ping("STATSZ"), "name the servers that do not answer"),
    pub(front, streamNamesExport(space).localSubject, "name the streams that are lost"),
  ];
}

/** Grants for a single purge of chat history. */
export function historyPurgerRows(scope: HolderScope): Row[] {
  const { chat, dlv } = spaceNames(scope.space);
  return [
    inbox(store, scope),
    pub(store, jsApi.streamPurge(chat), "purge chat history"),
    pub(store, jsApi.messageGet(chat), "find the newest post"),
    ...[jsApi.messageGet(dlv), jsApi.directGet(dlv), jsApi.messageDelete(dlv)].map((subject) =>
      pub(store, subject, "remove members' copies"),
    ),
  ];
}

/** Grants for removing messages that return after a crash, and for compacting the broker's files after an erasure. */
export function storeCleanerRows(scope: HolderScope): Row[] {
  const { space } = scope;
  const { bucket, chat, dm, dlv, task, conv, files, epj, wfj } = spaceNames(space);
  const withText = streamsWithText(space);
  const streams = new Set([...Object.values(watchedStreams(space)), ...withText.map(({ stream }) => stream)]);
  const marked = [spaceSubjects(space).epfAll, ...[bucket.records, bucket.workflow, bucket.admission].map(kvAll)];
  const filled = withText.filter(({ stream }) => [task, conv, files, epj, wfj].includes(stream));
  return [
    inbox(store, scope),
    ...[...streams].flatMap((stream) =>
      [jsApi.streamInfo(stream), jsApi.messageGet(stream)].map((subject) => pub(store, subject, "list messages")),
    ),
    ...marked.map((subject) => pub(store, subject, "replace a message with a marker")),
    ...[chat, dm, dlv, bucketStream(bucket.anycast)].map((stream) =>
      pub(store, jsApi.messageDelete(stream), "remove returned messages"),
    ),
    ...filled.flatMap(({ stream, anchor, filler }) =>
      [anchor, filler, stream === wfj ? jsApi.streamPurge(stream) : jsApi.messageDelete(stream)].map((subject) =>
        pub(store, subject, "fill the broker's newest file, and empty it again"),
      ),
    ),
  ];
}

/** Grants for the changes that a space's migrations make, beyond what the provisioner may always do. */
export function storeUpgraderRows(scope: HolderScope): Row[] {
  const { bucket, dlv, epf, wfj } = spaceNames(scope.space);
  return [
    inbox(store, scope),
    ...[recordFilter("servicepolicy"), recordFilter("request")].map((filter) =>
      pub(store, kvKey(bucket.records, filter), "convert rows"),
    ),
    ...[dlv, epf, wfj, ...[bucket.auth, bucket.records, bucket.admission, bucket.workflow].map(bucketStream)].flatMap(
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
    pub(system, sys.ping("JSZ"), "check each stream's replicas when a server is replaced"),
    pub(system, sys.ping("HEALTHZ"), "check that a new server has caught up"),
    pub(system, jsApi.serverRemove, "remove a dead server from the cluster"),
    pub(system, jsApi.accountPurge("*"), "delete the data of a removed space"),
  ];
}
