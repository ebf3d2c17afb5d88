/** NATS permissions of the manager. It cannot read or send messages, and gets identities only from the auth service. */
import { jsApi, kvAll, kvKey } from "../../core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../core/contract/names.ts";
import { LIVE_QUEUE, ProbedService, spaceSubjects } from "../../core/contract/subjects.ts";
import { EndpointName } from "../../endpoints/contract/wire/grammar.ts";
import { recordFilter } from "../../endpoints/rows/record-kinds.ts";
import { executorRows } from "../../actions/permissions.ts";
import { Account, type Row, pub, queueSub, sub, inbox } from "../../core/contract/permission-row.ts";
import { type ServeScope, callerRows } from "../../endpoints/permissions.ts";

const { Front: front, Store: store } = Account;

/** The manager's profile is named `supervisor`. */
export function supervisorRows(scope: ServeScope): Row[] {
  const subjects = spaceSubjects(scope.space);
  const { bucket, epf } = spaceNames(scope.space);
  return [
    ...callerRows(scope),
    ...executorRows({ ...scope, endpoint: EndpointName.Manager }),
    sub(front, kvAll(bucket.presence), "§13.6 see that an SDK program has started"),
    queueSub(
      front,
      subjects.liveServe(ProbedService.Manager),
      LIVE_QUEUE(ProbedService.Manager),
      "§6.1 liveness, serve filter",
    ),
    pub(front, subjects.liveServeReply(ProbedService.Manager), "§6.1 liveness, answers"),
    inbox(store, scope),
    pub(store, jsApi.streamList, "§8 find buckets with abandoned transfers"),
    pub(store, jsApi.messageGet(bucketStream(bucket.records)), "leader read of a record"),
    pub(store, jsApi.directGet(bucketStream(bucket.records)), "list names and managers"),
    pub(store, jsApi.messageGet(bucketStream(bucket.acl)), "read a caller's capabilities"),
    pub(store, jsApi.messageGet(epf), "see that a spawn has its result"),
    ...[epf, bucketStream(bucket.records)].map((stream) =>
      pub(store, jsApi.streamInfo(stream), "check that a missing row was read from the current leader"),
    ),
    // `epname` records which agent has a name, and `goaleff` which manager launches the agent for a spawn goal.
    ...(["epname", "goaleff", "personas"] as const).map((kind) =>
      pub(store, kvKey(bucket.records, recordFilter(kind)), "write names, launches and personas"),
    ),
    ...(["assignment", "taskwork"] as const).map((kind) =>
      pub(store, kvKey(bucket.records, recordFilter(kind)), "store what another manager needs to continue a task"),
    ),
  ];
}
