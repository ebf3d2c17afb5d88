/**
 * NATS permissions of the delivery service. A `Row` is one permission: an account, a subject and the reason for it.
 *
 * It uses four streams: `chat` has posts, `dlv` members' copies of them, `dm` direct messages and `task` role requests.
 * `messageGet` reads one message from a stream's leader, and `directGet` reads pages from any replica.
 */
import { jsApi, kvAll, kvKey } from "../../core/contract/broker-subjects.ts";
import { type BucketKey, bucketStream, leaseGrant, spaceNames } from "../../core/contract/names.ts";
import { LIVE_QUEUE, ProbedService, TAKE_QUEUE, spaceSubjects } from "../../core/contract/subjects.ts";
import { Account, type HolderScope, type Row, pub, queueSub, sub, inbox } from "../../core/contract/permission-row.ts";
import { recordFilter } from "../../endpoints/rows/record-kinds.ts";
import { type ServeScope, callerRows } from "../../endpoints/permissions.ts";
import { fileSubjects } from "../contract/file-store.ts";

const { Front: front, Store: store } = Account;

/** Buckets that decide who gets a copy of a post, and which process writes it. */
const FANOUT_BUCKETS: readonly BucketKey[] = ["acl", "members", "channels", "presence", "leases"];

/** Buckets that are only shown to users, and never affect delivery (§8). */
const REPORTING_BUCKETS: readonly BucketKey[] = ["membership"];

/** For the main connections, which write copies, track role requests and report delivery status. */
export function deliveryRows(scope: ServeScope): Row[] {
  return [
    ...callerRows(scope),
    inbox(store, scope),
    ...livenessRows(scope),
    ...roleRequestRows(scope),
    ...requestRows(scope),
    ...conversationRows(scope),
    ...fanoutRows(scope),
    ...fileRows(scope),
    ...deliveryStatusRows(scope),
  ];
}

/** Buckets that are read on behalf of clients. */
const BUCKETS_READ_IN_PAGES: readonly BucketKey[] = ["channels", "presence", "records", "acl", "members"];
const BUCKETS_READ_BY_KEY: readonly BucketKey[] = ["acl", "channels", "records"];

/** For the read-only connections, which read the store on behalf of clients ("mediated reads"). */
export function deliveryReaderRows(scope: ServeScope): Row[] {
  const names = spaceNames(scope.space);
  const streamOf = (key: BucketKey): string => bucketStream(names.bucket[key]);
  return [
    inbox(front, scope),
    inbox(store, scope),
    pub(store, jsApi.streamInfo(names.chat), "§7 read the frontier and history bounds"),
    pub(store, jsApi.directGet(names.chat), "§9 mediated history, paged"),
    pub(store, jsApi.messageGet(names.dm), "§9 mediated history of direct messages"),
    pub(store, jsApi.consumerInfo(names.dm, "*"), "first sequence of an actor's direct messages"),
    pub(store, jsApi.streamInfo(names.dm), "last sequence of direct messages"),
    sub(store, spaceSubjects(scope.space).instAll, "wake callers that wait for a direct message"),
    pub(store, jsApi.messageGet(names.files), "§5 read files"),
    pub(store, jsApi.messageGet(names.epc), "read contract artifacts"),
    ...[jsApi.messageGet(names.epf), jsApi.directGet(names.epf)].map((subject) =>
      pub(store, subject, "§13.4 read a caller's goals"),
    ),
    ...BUCKETS_READ_BY_KEY.map((key) => pub(store, jsApi.messageGet(streamOf(key)), "leader read of a row")),
    ...BUCKETS_READ_IN_PAGES.map((key) => pub(store, jsApi.directGet(streamOf(key)), "paged read of rows")),
  ];
}

/** Allows recording the state of requests and threads. */
function requestRows({ space }: ServeScope): Row[] {
  const { records, admission, workflow } = spaceNames(space).bucket;
  return [
    pub(store, kvKey(records, recordFilter("request")), "the state of requests"),
    pub(store, kvKey(records, recordFilter("thread")), "the order of requests in threads"),
    pub(store, kvKey(records, recordFilter("readmarks")), "what each actor has read"),
    pub(store, kvKey(records, recordFilter("rolelimits")), "the limits of roles for each caller"),
    pub(store, kvKey(records, recordFilter("a2atask")), "the tasks of A2A callers"),
    pub(store, kvKey(records, recordFilter("erased")), "watch for late replies to erased requests"),
    pub(store, kvKey(records, recordFilter("reqindex")), "the index for erasing"),
    pub(store, kvKey(records, recordFilter("reqcursor")), "where to continue reading after a restart"),
    pub(store, kvKey(records, recordFilter("requsage")), "what each request has used"),
    pub(store, kvKey(records, recordFilter("reqsums")), "the totals of requests"),
    pub(store, jsApi.streamInfo(bucketStream(records)), "find the rows that are not indexed yet"),
    pub(store, jsApi.next(spaceNames(space).dm, "*"), "index direct messages in batches"),
    pub(store, jsApi.messageDelete(spaceNames(space).dm), "erase the messages of requests"),
    pub(store, jsApi.directGet(bucketStream(records)), "find open requests"),
    pub(store, jsApi.messageGet(bucketStream(admission)), "find the caller for which a run sends a request"),
    ...[bucketStream(workflow), spaceNames(space).epf].map((stream) =>
      pub(store, jsApi.messageGet(stream), "find the requester of a run or a turn"),
    ),
  ];
}

function conversationRows({ space }: ServeScope): Row[] {
  const { conv } = spaceNames(space);
  return [
    pub(store, spaceSubjects(space).convAll, "store the conversations of model agents"),
    ...[jsApi.streamInfo(conv), jsApi.messageGet(conv)].map((subject) => pub(store, subject, "read conversations")),
    pub(store, jsApi.streamPurge(conv), "remove old entries of conversations"),
    pub(store, jsApi.messageDelete(conv), "erase entries of conversations"),
  ];
}

/** This connection can send in any actor's name, so it has a profile of its own and receives no client's messages. */
export function requestSenderRows(scope: HolderScope): Row[] {
  const subjects = spaceSubjects(scope.space);
  return [
    inbox(front, scope),
    pub(front, subjects.instAll, "send a request to an agent, in its sender's name"),
    pub(front, subjects.svcAll, "send a request to a role, in its sender's name"),
    pub(front, subjects.requestUpdatesFrom(scope.holder.principal), "announce that a request's state has changed"),
  ];
}

/** Allows answering liveness probes for the delivery service (§6.1). */
function livenessRows({ space }: ServeScope): Row[] {
  const subjects = spaceSubjects(space);
  return [
    queueSub(
      front,
      subjects.liveServe(ProbedService.Delivery),
      LIVE_QUEUE(ProbedService.Delivery),
      "§6.1 liveness, serve filter",
    ),
    pub(front, subjects.liveServeReply(ProbedService.Delivery), "§6.1 liveness, answers"),
  ];
}

/** Allows fan-out: reading each post and its channel's members, and writing a copy for each member. */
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
    pub(store, jsApi.streamPurge(names.dlv), "§8 remove handled copies and old markers"),
    sub(front, subjects.handledAll, "§8 receive reports of posts handled live"),
    pub(store, jsApi.directGet(names.dlv), "§8 read a member's copies in pages"),
    pub(store, jsApi.consumerReset(names.dlv, "*"), "§8 acknowledge a page of copies"),
    pub(store, subjects.dlvAll, "§8 write channel copies"),
    pub(store, subjects.dlvMarkers, "§8 write group progress markers"),
    ...[...FANOUT_BUCKETS, ...REPORTING_BUCKETS]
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

function fileRows({ space }: ServeScope): Row[] {
  const { files } = spaceNames(space);
  const { allChunks, allRecords, allIndex } = fileSubjects(space);
  return [
    ...[allChunks, allRecords, allIndex].map((subject) => pub(store, subject, "§5 store files")),
    pub(store, jsApi.messageGet(files), "§5 verify an upload"),
    ...[jsApi.directGet(files), jsApi.streamInfo(files)].map((subject) =>
      pub(store, subject, "count each owner's files"),
    ),
    pub(store, jsApi.streamPurge(files), "remove files"),
    pub(store, jsApi.messageDelete(files), "erase files"),
  ];
}

/** Delivery status needs consumer positions and the broker's clock. */
function deliveryStatusRows({ space }: ServeScope): Row[] {
  const { dm, dlv, task, bucket } = spaceNames(space);
  return [
    pub(store, jsApi.messageGet(bucketStream(bucket.records)), "read the positions of a sleeping inbox"),
    pub(
      store,
      jsApi.consumerCreateFiltered(dm, "*", spaceSubjects(space).instAll),
      "count a sleeping inbox's messages",
    ),
    ...[dm, dlv, task].map((stream) =>
      pub(store, jsApi.consumerInfo(stream, "*"), "§8 delivery status, consumer counts"),
    ),
    pub(store, jsApi.streamInfo(dm), "§8 delivery status, stored messages"),
  ];
}

/** Allows recording which holder of a role has claimed a request (a "take"), and notifying its sender (§8.1). */
function roleRequestRows({ space, holder }: ServeScope): Row[] {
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
