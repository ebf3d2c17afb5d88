/** NATS permissions of the A2A server, and those with which the delivery service stores publications. */
import { jsApi, kvKey } from "../core/contract/broker-subjects.ts";
import { bucketStream, leaseGrant, spaceNames } from "../core/contract/names.ts";
import { Account, type HolderScope, type Row, inbox, pub } from "../core/contract/permission-row.ts";
import { callerRows } from "../endpoints/permissions.ts";
import { ALL_CALLER_SECRETS, ALL_CHATS, ALL_PUBLICATIONS, CALLER_KEY } from "./rows.ts";

const { Store: store } = Account;

/** Strangers can reach the server, so in the store it has only its leases. Each call uses its caller's credential. */
export function a2aServerRows(scope: HolderScope): Row[] {
  const { leases } = spaceNames(scope.space).bucket;
  return [
    ...callerRows(scope),
    inbox(store, scope),
    pub(store, kvKey(leases, leaseGrant("a2a")), "hold an instance lease"),
    pub(store, jsApi.messageGet(bucketStream(leases)), "read leases"),
    pub(store, jsApi.streamInfo(bucketStream(leases)), "read the broker's clock"),
  ];
}

export function publicationStoreRows({ space }: HolderScope): Row[] {
  const { records } = spaceNames(space).bucket;
  return [
    pub(store, kvKey(records, ALL_PUBLICATIONS), "what the space publishes over A2A"),
    pub(store, kvKey(records, CALLER_KEY), "the key of A2A callers' restricted secrets"),
    pub(store, kvKey(records, ALL_CALLER_SECRETS), "which secrets are restricted"),
    pub(store, kvKey(records, ALL_CHATS), "the threads of chat clients"),
  ];
}
