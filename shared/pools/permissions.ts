/** NATS permissions for work pools (§13.5). Workers have none on the queue itself. */
import { jsAck, jsApi, kvKey } from "../core/contract/broker-subjects.ts";
import { spaceNames } from "../core/contract/names.ts";
import { spaceSubjects } from "../core/contract/subjects.ts";
import { endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import { JOURNAL_QUEUE, factFilter } from "../actions/contract/subjects.ts";
import { recordFilter } from "../endpoints/rows/record-kinds.ts";
import { WorkerCommand, describeFilters, workerEndpointsOf, workerCommandFilters } from "./contract/subjects.ts";
import { Account, type HolderScope, type Row, pub, queueSub } from "../core/contract/permission-row.ts";

const { Front: front, Store: store } = Account;

export const workerRows = ({ space, holder }: HolderScope, capabilities: readonly string[]): Row[] =>
  workerEndpointsOf(capabilities).flatMap((endpoint) =>
    Object.values(WorkerCommand).map((command) =>
      pub(front, endpointSubjects(space).oneGrant(endpoint, command, holder), "§13.5 work on the endpoint's pools"),
    ),
  );

/** Lets the provisioner run the pools: their items (`epw` stream), leases and results (`wrk` facts). */
export function poolOwnerRows({ space }: HolderScope): Row[] {
  const { epw, bucket } = spaceNames(space);
  const queues = [
    spaceSubjects(space).epwAll,
    `${jsApi.consumerCreate(epw, "*")}.>`,
    jsApi.consumerInfo(epw, "*"),
    jsApi.consumerList(epw),
    jsApi.next(epw, "*"),
    jsAck.stream(epw),
    jsApi.messageGet(epw),
    jsApi.messageDelete(epw),
  ];
  // A `reserved` row lists the submissions that count against a pool's capacity while they are being decided.
  const rows = [recordFilter("lease", "status"), recordFilter("leasecall"), recordFilter("reserved")].map((key) =>
    kvKey(bucket.records, key),
  );
  return [
    ...workerCommandFilters(space).map((filter) => queueSub(front, filter, JOURNAL_QUEUE, "§13.5 answer workers")),
    ...describeFilters(space).map((filter) =>
      queueSub(front, filter, JOURNAL_QUEUE, "§13.7 describe virtual endpoints"),
    ),
    ...queues.map((subject) => pub(store, subject, "§13.5 run the queues of work pools")),
    ...[...rows, factFilter(space, "wrk")].map((subject) => pub(store, subject, "§13.5 write leases and results")),
  ];
}
