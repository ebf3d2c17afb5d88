/** NATS permissions for approving, and for writing checkpoints, timers and endpoints' own records. */
import { inboxGrant, jsAck, jsApi, kvKey } from "../protocol/base/broker-subjects.ts";
import { bucketStream, spaceNames } from "../protocol/base/names.ts";
import { spaceSubjects } from "../protocol/base/subjects.ts";
import { recordFilter } from "../protocol/ledger/record-kinds.ts";
import { settlementFilter, timerDurables } from "../protocol/records/checkpoint-rows.ts";
import { customRecordFilter } from "../protocol/records/endpoint-records.ts";
import { Account, type HolderScope, type Row, pub, sub } from "./row.ts";
import { StateCommand } from "../protocol/api/state-contract.ts";
import { EndpointName, endpointSubjects } from "../protocol/endpoint/grammar.ts";

const store = Account.Store;

/** Granted by the `approve` capability. */
export function approvalRows({ space, holder }: HolderScope): Row[] {
  const subject = endpointSubjects(space).oneGrant(EndpointName.Provisioner, StateCommand.Approvals, holder);
  return [pub(Account.Front, subject, "list and answer approvals")];
}

export function stateWriterRows({ space, holder, inboxNonce }: HolderScope): Row[] {
  const { bucket, epf, ept, eptRequest } = spaceNames(space);
  const subjects = spaceSubjects(space);
  const durables = timerDurables(space);
  return [
    sub(store, inboxGrant(holder.uid, inboxNonce), "§9 own reply inbox"),
    ...[bucketStream(bucket.records), bucketStream(bucket.acl), epf, ept, eptRequest].map((stream) =>
      pub(store, jsApi.messageGet(stream), "§13.9 leader reads"),
    ),
    pub(store, jsApi.directGet(bucketStream(bucket.records)), "list waiting checkpoints"),
    ...[recordFilter("cp", "spec"), recordFilter("cp", "status"), recordFilter("answer")].map((filter) =>
      pub(store, kvKey(bucket.records, filter), "§13.6 write checkpoints and their answers"),
    ),
    ...[customRecordFilter("spec"), customRecordFilter("status")].map((filter) =>
      pub(store, kvKey(bucket.records, filter), "§13.4 write endpoints' own records"),
    ),
    pub(store, settlementFilter(space), "§13.6 settle checkpoints"),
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
