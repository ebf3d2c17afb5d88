/** NATS permissions for the JetStream API requests that the delivery service answers. */
import { jsApi, objectChunks, objectMeta } from "../../core/contract/broker-subjects.ts";
import { bucketStream, historyConsumer, spaceNames } from "../../core/contract/names.ts";
import { Account, type HolderScope, type Row, inbox, pub, queueSub, sub } from "../../core/contract/permission-row.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import { API_QUEUE, apiRequests } from "../contract/jetstream-api.ts";

const { Front: front, Store: store } = Account;

/**
 * What a client on a standard NATS library needs besides what the SDK uses. The delivery service checks each request
 * against the client's rights. Most of these rows are therefore wide, so that a mistake gets an explanation. The history
 * consumer's name is fixed here too, or another client could repeat a request that the holder has just made.
 */
export function standardClientRows(scope: HolderScope): Row[] {
  const { chat, dm, task, bucket } = spaceNames(scope.space);
  const history = `${chat}.${historyConsumer(scope.holder.principal, scope.holder.uid)}`;
  const rows = (why: string, ...requests: string[]): Row[] =>
    requests.map((request) => pub(front, spaceSubjects(scope.space).jsApi(request), why));
  const watches = [bucket.presence, bucket.channels, bucket.records]
    .map(bucketStream)
    .flatMap((stream) => [`CONSUMER.*.${stream}.>`, `CONSUMER.CREATE.${stream}`]);
  return [
    ...rows("§9 ask the delivery service for info and rows", "INFO", "STREAM.>", "DIRECT.>", "CONSUMER.INFO.>"),
    ...rows("§9 ask the delivery service for a watch", ...watches),
    ...rows(
      "§9 ask the delivery service for history",
      `CONSUMER.*.${history}`,
      `CONSUMER.CREATE.${history}.>`,
      `CONSUMER.MSG.NEXT.${history}`,
    ),
    ...rows("learn that durables cannot be created", `CONSUMER.CREATE.${dm}.>`, `CONSUMER.CREATE.${task}.>`),
  ];
}

export function jetstreamResponderRows(scope: HolderScope): Row[] {
  const { chat, dm, dlv, task, epc, epe, epf, bucket } = spaceNames(scope.space);
  const buckets = [bucket.presence, bucket.channels].map(bucketStream);
  const records = bucketStream(bucket.records);
  const requests = apiRequests(scope.space);
  return [
    inbox(front, scope),
    inbox(store, scope),
    queueSub(front, requests, API_QUEUE, "§9 receive clients' requests"),
    sub(store, requests, "learn from the broker who sent each request"),
    pub(store, jsApi.messageGet(bucketStream(bucket.acl)), "§9 read the caller's read list"),
    pub(store, jsApi.info, "§9 account info"),
    ...[chat, task, ...buckets].map((stream) => pub(store, jsApi.streamInfo(stream), "§9 stream info")),
    ...[dm, dlv, task].map((stream) => pub(store, jsApi.consumerInfo(stream, "*"), "§8 info of a client's durables")),
    ...[epc, ...buckets].map((stream) => pub(store, jsApi.messageGet(stream), "§9 read a row or a contract")),
    ...buckets.flatMap((stream) => [
      pub(store, jsApi.directGet(stream), "§6 §7 paged read of rows"),
      pub(store, jsApi.consumerNames(stream), "count watches"),
    ]),
    ...[epe, epf, records].flatMap((stream) =>
      [jsApi.streamInfo, jsApi.messageGet].map((subject) =>
        pub(store, subject(stream), "§13.9 read events, facts and records"),
      ),
    ),
    ...[jsApi.consumerNames, jsApi.consumerList].map((subject) =>
      pub(store, subject(records), "count and review watches"),
    ),
    pub(store, jsApi.consumerList(bucketStream(bucket.channels)), "review watches"),
    ...[chat, records, ...buckets].flatMap((stream) =>
      [jsApi.consumerCreate, jsApi.consumerInfo, jsApi.consumerDelete].map((subject) =>
        pub(store, subject(stream, "*"), "§9 temporary consumers for history and watches"),
      ),
    ),
    pub(store, jsApi.next(chat, "*"), "§9 pull history for a client"),
    // A wildcard cannot match part of a stream's name, but only transfer buckets have these subjects.
    ...[objectChunks, objectMeta].map((subject) =>
      pub(store, jsApi.directGetLast("*", subject("*", "*")), "§8 read an upload's position"),
    ),
  ];
}
