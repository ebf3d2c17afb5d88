/**
 * NATS permissions of the serving gateway. It writes only its own stream (`srv`) and leases, and reads the ledger.
 *
 * Here a service's "owner" is the gateway that runs its processor, and its "application" is its endpoint.
 * In `srv`, "names" give services, principals and applications their numbers, "inputs" are a processor's commands, and
 * "records" are a service's state. A "commit" is a change that the processor has stored in that state.
 */
import { jsApi, kvKey } from "../core/contract/broker-subjects.ts";
import { bucketStream, leaseGrant, spaceNames } from "../core/contract/names.ts";
import { spaceSubjects } from "../core/contract/subjects.ts";
import { endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import { servingSubjects } from "./contract/subjects.ts";
import { Account, type Row, pub, sub, inbox, type HolderScope } from "../core/contract/permission-row.ts";
import { callerRows } from "../endpoints/permissions.ts";
import { APPLICATION_CLUSTER } from "./contract/application-contract.ts";

const { Front: front, Store: store } = Account;

export function servingRows(scope: HolderScope): Row[] {
  const { space } = scope;
  const { srv, bucket } = spaceNames(space);
  const { commits } = servingSubjects(space);
  return [
    ...callerRows(scope),
    inbox(store, scope),
    pub(store, spaceSubjects(space).srvAll, "write names, inputs and records"),
    pub(store, jsApi.messageGet(srv), "read names, inputs and records"),
    pub(store, jsApi.streamInfo(srv), "list services"),
    pub(store, jsApi.directGet(srv), "count unprocessed inputs"),
    pub(store, jsApi.consumerCreate(srv, "*"), "follow a service's inputs"),
    pub(store, commits, "announce commits to gateways"),
    sub(store, commits, "receive owners' announcements"),
    ...[bucket.auth, bucket.records, bucket.acl].map((name) =>
      pub(store, jsApi.messageGet(bucketStream(name)), "check a caller's grant and lifecycle"),
    ),
    pub(store, kvKey(bucket.leases, leaseGrant("serving")), "hold instance and owner leases"),
    pub(store, jsApi.messageGet(bucketStream(bucket.leases)), "read leases"),
    pub(store, jsApi.streamInfo(bucketStream(bucket.leases)), "read the broker's clock"),
  ];
}

export type ApplicationScope = HolderScope & { readonly endpoint?: string | undefined };

/** Allows delivering commands to one application. Throws without `endpoint`, because "" is not an endpoint name. */
export function servingCallerRows(scope: ApplicationScope): Row[] {
  const { space, holder, endpoint = "" } = scope;
  const ep = endpointSubjects(space);
  return [
    ...callerRows(scope),
    ...APPLICATION_CLUSTER.commands.map(({ name }) =>
      pub(front, ep.oneGrant(endpoint, name, holder), "call the application"),
    ),
  ];
}
