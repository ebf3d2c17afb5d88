/**
 * Lists the read lists of all lifecycles that have not been retired.
 *
 * The ACL bucket keeps a delete marker for every retired actor, and each finished run leaves one. So each connection
 * reads the bucket once, and after that only its changes.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { shareReads } from "../../core/async/shared-reads.ts";
import { type FollowedRow, follow } from "../../core/broker/storage/follow.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { AclRow } from "../rows/ledger.ts";

/** `key` is `owner.actor.uid`. */
export type ReadList = { readonly key: string; readonly seq: number; readonly row: AclRow };

type Reader = (space: string) => Promise<readonly ReadList[]>;

const readers = new WeakMap<NatsConnection, Reader>();

/** Includes every change that was stored before the call, in order of last change. A damaged row is left out. */
export function currentReadLists(store: NatsConnection, space: string): Promise<readonly ReadList[]> {
  const reader = readers.get(store) ?? createReader(store);
  readers.set(store, reader);
  return reader(space);
}

function createReader(store: NatsConnection): Reader {
  const bySpace = new Map<string, () => Promise<readonly ReadList[]>>();
  return shareReads((space) => {
    const read = bySpace.get(space) ?? followReadLists(store, space);
    bySpace.set(space, read);
    return read();
  });
}

function followReadLists(store: NatsConnection, space: string): () => Promise<readonly ReadList[]> {
  const lists = new Map<string, ReadList>();
  const onRow = ({ key, seq, value }: FollowedRow): void => {
    // A changed row moves to the end.
    lists.delete(key);
    const row = value === undefined ? undefined : AclRow.safeParse(value).data;
    if (row !== undefined) lists.set(key, { key, seq, row });
  };
  const follower = follow(store, spaceNames(space).bucket.acl, onRow, () => lists.clear());
  return async () => {
    await follower.refresh();
    return [...lists.values()];
  };
}
