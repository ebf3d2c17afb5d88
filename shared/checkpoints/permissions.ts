/**
 * NATS permissions for watching, and for writing checkpoints, timers and endpoints' own records. The
 * streams hold events (`epe`), facts (`epf`), timers (`ept`) and requests to set a timer (`eptRequest`).
 */
import { jsAck, jsApi, kvKey } from "../core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../core/contract/names.ts";
import { spaceSubjects } from "../core/contract/subjects.ts";
import { recordFilter } from "../endpoints/rows/record-kinds.ts";
import { checkpointEventFilter, settlementFilter, timerDurables } from "./rows.ts";
import { WATCHED_RECORDS, customRecordFilter } from "../endpoints/rows/records.ts";
import { Account, type HolderScope, type Row, pub, sub, inbox } from "../core/contract/permission-row.ts";
import { eventFilter } from "../endpoints/contract/events.ts";

const store = Account.Store;

/** Lets the delivery service answer `watch`. */
export function watchRows({ space }: HolderScope): Row[] {
  const { bucket, epe } = spaceNames(space);
  return [
    pub(store, jsApi.messageGet(epe), "§13.5 read events"),
    ...[epe, bucketStream(bucket.records)].map((stream) => pub(store, jsApi.streamInfo(stream), "§13.5 detect gaps")),
    ...[eventFilter(space), ...WATCHED_RECORDS.map((filter) => kvKey(bucket.records, filter))].map((subject) =>
      sub(store, subject, "§13.5 wake watchers"),
    ),
  ];
}

/** Allows writing checkpoints, anchors, traits, services and endpoints' own records. A restore also needs this. */
export function stateRecordRows(space: string): Row[] {
  // These records have two keys each. `cp` is a checkpoint, and `signer` a trust anchor.
  const halves = (["spec", "status"] as const).flatMap((half) => [
    recordFilter("cp", half),
    recordFilter("signer", half),
    customRecordFilter(half),
  ]);
  return [
    ...halves,
    recordFilter("answer"),
    recordFilter("trait"),
    recordFilter("services"),
    recordFilter("servicepolicy"),
    recordFilter("servicegrants"),
    recordFilter("limits"),
  ].map((filter) =>
    pub(
      store,
      kvKey(spaceNames(space).bucket.records, filter),
      "write checkpoints, anchors and endpoints' own records",
    ),
  );
}

/** The `state-writer` profile, with which the provisioner writes these records and runs checkpoints and timers. */
export function stateWriterRows(scope: HolderScope): Row[] {
  const { space } = scope;
  const { bucket, epf, ept, eptRequest } = spaceNames(space);
  const subjects = spaceSubjects(space);
  const durables = timerDurables(space);
  return [
    inbox(store, scope),
    ...[bucketStream(bucket.records), bucketStream(bucket.acl), epf, ept, eptRequest].map((stream) =>
      pub(store, jsApi.messageGet(stream), "§13.9 leader reads"),
    ),
    pub(store, jsApi.directGet(bucketStream(bucket.records)), "list waiting checkpoints"),
    ...stateRecordRows(space),
    ...[kvKey(bucket.records, recordFilter("statelog")), jsApi.streamInfo(bucketStream(bucket.records))].map(
      (subject) => pub(store, subject, "§13.1 order commits against takeovers"),
    ),
    ...[recordFilter("svcop"), recordFilter("svcint")].map((filter) =>
      pub(store, kvKey(bucket.records, filter), "§13.1 requests of unattended services"),
    ),
    pub(store, settlementFilter(space), "§13.6 settle checkpoints"),
    pub(store, checkpointEventFilter(space), "§13.6 publish checkpoint events"),
    sub(store, settlementFilter(space), "wake endpoints that wait for a checkpoint"),
    pub(store, subjects.eptArmed, "§13.2 schedule timers"),
    ...consumerRows(eptRequest, durables.requests, subjects.eptSchedule),
    ...consumerRows(ept, durables.fires, subjects.eptFire),
  ];
}

function consumerRows(stream: string, durable: string, filter: string): Row[] {
  return [
    jsApi.consumerCreateFiltered(stream, durable, filter),
    jsApi.consumerInfo(stream, durable),
    jsApi.next(stream, durable),
    jsAck.of(stream, durable),
    jsApi.messageDelete(stream),
  ].map((subject) => pub(store, subject, "consume and remove timer messages"));
}
