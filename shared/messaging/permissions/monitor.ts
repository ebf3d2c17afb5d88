/**
 * NATS permissions for the traffic monitor (`services/delivery/monitor`), which finds clients that disrupt others.
 *
 * - A wildcard reply subject makes the broker drop other clients' replies from the store account. The monitor detects
 *   that with probe requests to itself, and then inspects the messages to that account to find the sender.
 * - The broker cannot cancel a pull that never expires on a role's queue (the `task` stream). The monitor uses such
 *   pulls up by queueing empty role requests, which it then deletes.
 */
import { IMPORT_REPLIES, inboxGrant, jsApi } from "../../core/contract/broker-subjects.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import { MONITOR_QUEUE, rolePullSubjects, routeProbeSubject } from "../contract/senders.ts";
import { storeExports } from "../../core/contract/exports.ts";
import { Account, type HolderScope, type Row, pub, queueSub, sub } from "../../core/contract/permission-row.ts";

const { Front: front, Store: store } = Account;

export function trafficMonitorRows({ space, holder, inboxNonce }: HolderScope): Row[] {
  const { task } = spaceNames(space);
  const clearPulls = "use up pulls that never expire";
  return [
    ...[front, store].map((account) => sub(account, inboxGrant(holder.uid, inboxNonce), "§9 own reply inbox")),
    pub(front, routeProbeSubject(space, "*"), "detect dropped replies"),
    sub(store, routeProbeSubject(space, "*"), "detect dropped replies"),
    pub(store, IMPORT_REPLIES, "detect dropped replies"),
    ...storeExports(space).map(({ subject }) =>
      queueSub(front, subject, MONITOR_QUEUE, "find wildcard reply subjects"),
    ),
    ...rolePullSubjects(space).map((subject) =>
      queueSub(store, subject, MONITOR_QUEUE, "find pulls that never expire"),
    ),
    pub(store, jsApi.consumerInfo(task, "*"), clearPulls),
    pub(store, spaceSubjects(space).svcGrant(holder.principal), clearPulls),
    pub(store, jsApi.messageDelete(task), clearPulls),
  ];
}
