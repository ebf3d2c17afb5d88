/**
 * NATS permissions for the membership feed, a KV bucket that shows who receives each channel (§8). One profile lists
 * subscriptions and the other writes the feed. Neither can change data that authorization or delivery depends on.
 */
import { jsApi, kvKey, sys } from "../../core/contract/broker-subjects.ts";
import { FEED_DUTY, bucketStream, leaseKey, spaceNames } from "../../core/contract/names.ts";
import { Account, type Row, pub, type HolderScope, inbox } from "../../core/contract/permission-row.ts";

/** Names the front account whose subscriptions the holder may list. */
export type ObserverScope = HolderScope & { readonly frontAccount: string };

const { Store, System } = Account;

/** Allows writing the feed bucket, reading its source rows and holding the writer's lease (§8). */
export function membershipRwRows(scope: HolderScope): Row[] {
  const { bucket } = spaceNames(scope.space);
  const feed = bucketStream(bucket.membership);
  const leases = bucketStream(bucket.leases);
  return [
    inbox(Store, scope),
    ...[bucket.acl, bucket.members]
      .map(bucketStream)
      .flatMap((stream) => [
        pub(Store, jsApi.messageGet(stream), "§8 feed, read durable memberships"),
        pub(Store, jsApi.directGet(stream), "§8 feed, page through durable memberships"),
      ]),
    pub(Store, jsApi.streamInfo(feed), "§8 feed, detect another writer"),
    pub(Store, jsApi.messageGet(feed), "§8 feed, leader read"),
    pub(Store, jsApi.directGet(feed), "§8 feed, paged"),
    pub(Store, jsApi.messageDelete(feed), "§8 feed, delete former members"),
    pub(Store, kvKey(bucket.membership, ">"), "§8 feed"),
    pub(Store, jsApi.streamInfo(leases), "read the broker's clock"),
    pub(Store, jsApi.messageGet(leases), "read the feed lease"),
    pub(Store, kvKey(bucket.leases, leaseKey("delivery", FEED_DUTY)), "hold the feed lease"),
  ];
}

/** Read-only access to the subscriptions of one space's clients (§8). */
export function membershipObserverRows(scope: ObserverScope): Row[] {
  return [
    inbox(System, scope),
    pub(System, sys.ping("STATSZ"), "§8 feed, list servers"),
    pub(System, sys.accountConnections(scope.frontAccount), "§8 feed, list subscriptions"),
  ];
}
