/**
 * NATS permissions of the workflow host.
 *
 * The host's own credential cannot post or call an endpoint. It gets those permissions one run at a time from the auth
 * service. Appending to journals and pruning each have a credential of their own.
 */
import { jsApi, kvAll, kvKey } from "../../core/contract/broker-subjects.ts";
import { bucketStream, leaseGrant, spaceNames } from "../../core/contract/names.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import { EndpointName } from "../../endpoints/contract/wire/grammar.ts";
import { RUN_RECORD_KINDS, hostPingSubject, journalSubject, runRecordKey } from "../rows/records.ts";
import { Account, type Row, pub, sub, inbox, type HolderScope } from "../../core/contract/permission-row.ts";
import { callerRows } from "../../endpoints/permissions.ts";

const store = Account.Store;

/** `wfj` is the stream of run journals, and `epf` that of facts about submissions, such as goals' results. */
export function workflowRows(scope: HolderScope): Row[] {
  const { space } = scope;
  const { bucket, wfj, chat, epf } = spaceNames(space);
  const { chatAll, epfAll } = spaceSubjects(space);
  const workflow = bucketStream(bucket.workflow);
  const buckets = [bucket.workflow, bucket.records, bucket.admission, bucket.acl, bucket.leases].map(bucketStream);
  const watched = [chatAll, epfAll, ...[bucket.workflow, bucket.records].map(kvAll)];
  return [
    ...callerRows(scope),
    inbox(store, scope),
    ...[...buckets, wfj, chat, epf].map((stream) => pub(store, jsApi.messageGet(stream), "§13.9 leader reads")),
    ...watched.map((subject) => sub(store, subject, "notice what waiting runs wait for")),
    pub(store, jsApi.streamInfo(chat), "read the start position of a wait"),
    pub(store, jsApi.streamInfo(bucketStream(bucket.leases)), "read the broker's clock"),
    pub(store, kvKey(bucket.leases, leaseGrant(EndpointName.Workflow)), "lease an instance id"),
    pub(store, kvAll(bucket.workflow), "rows this daemon owns"),
    pub(store, kvAll(bucket.admission), "§14 record admissions and revocations"),
    pub(store, jsApi.directGet(workflow), "paged read of rows"),
    ...RUN_RECORD_KINDS.map((kind) => pub(store, kvKey(bucket.records, runRecordKey(kind, ">")), "§14 run records")),
    ...[jsApi.consumerCreate, jsApi.next, jsApi.consumerDelete].map((api) =>
      pub(store, api(wfj, "*"), "§14 read journals"),
    ),
    ...[pub, sub].map((allow) => allow(store, hostPingSubject(space, ">"), "check that other hosts are running")),
  ];
}

export function journalWriterRows(scope: HolderScope): Row[] {
  return [inbox(store, scope), pub(store, spaceSubjects(scope.space).wfjAll, "§14 append to the journals of runs")];
}

/** Allows appending to one run's journal. */
export function runJournalRows(scope: HolderScope & { readonly runId: string }): Row[] {
  return [inbox(store, scope), pub(store, journalSubject(scope.space, scope.runId), "§14 append to the run's journal")];
}

/** Allows deleting the journals and rows of finished runs. */
export function runPrunerRows(scope: HolderScope): Row[] {
  const { wfj, bucket } = spaceNames(scope.space);
  const streams = [wfj, bucketStream(bucket.workflow)];
  return [inbox(store, scope), ...streams.map((name) => pub(store, jsApi.streamPurge(name), "prune finished runs"))];
}

export function runBackupRows(space: string): Row[] {
  const { wfj, bucket } = spaceNames(space);
  return [wfj, bucketStream(bucket.workflow), bucketStream(bucket.admission)].flatMap((stream) =>
    [jsApi.streamInfo, jsApi.messageGet].map((api) => pub(store, api(stream), "read workflow runs")),
  );
}

export function runRestoreRows(space: string): Row[] {
  const { workflow, admission, records } = spaceNames(space).bucket;
  const runRecords = RUN_RECORD_KINDS.map((kind) => kvKey(records, runRecordKey(kind, ">")));
  const subjects = [spaceSubjects(space).wfjAll, kvAll(workflow), kvAll(admission), ...runRecords];
  return subjects.map((subject) => pub(store, subject, "restore workflow runs"));
}
