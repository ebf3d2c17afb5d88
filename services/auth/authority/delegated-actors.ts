/**
 * Finds an owner's delegated actors: the active ones that are managed agents or have a parent.
 *
 * The ledger also keeps the rows of revoked actors, some of them for ever. Reading all of an owner's rows each time
 * would make every revocation slower than the one before. So this process remembers the keys of the delegated actors,
 * and reads only the rows that have changed since the last request.
 *
 * Invariants
 * 1. A result includes every delegated actor that was stored before the request, by any process.
 * 2. Each remembered row is read again, because retention removes rows without leaving a marker.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { type FollowedRow, type Follower, follow } from "../../../shared/core/broker/storage/follow.ts";
import { upToEntries } from "../../../shared/core/cache-limit.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { LEDGER_CONCURRENCY } from "../../../shared/identity/server/store.ts";

export type DelegatedActors = (owner: string) => Promise<ActorRow[]>;

type OwnerIndex = { readonly keys: Set<string>; readonly follower: Follower };

const MAX_OWNERS = 10_000;

/** Returns `undefined` for any other actor, and for a damaged row, with which nobody can sign in. */
export function asDelegatedActor(value: unknown): ActorRow | undefined {
  const row = ActorRow.safeParse(value).data;
  if (row?.state !== "active") return undefined;
  return row.kind === "managed" || row.parent !== undefined ? row : undefined;
}

export function createDelegatedActors(store: NatsConnection, space: string): DelegatedActors {
  const bucket = bucketOf({ store, space }, "auth");
  const indexes = new LRUCache<string, OwnerIndex>(upToEntries(MAX_OWNERS));
  // Without the queue, one request could forget a key just after another has seen a new grant for it.
  const enqueue = createKeyedQueue();

  const createIndex = (owner: string): OwnerIndex => {
    const keys = new Set<string>();
    const onRow = ({ key, value }: FollowedRow): void => {
      if (asDelegatedActor(value) === undefined) keys.delete(key);
      else keys.add(key);
    };
    const options = { filter: actorKey.actorsOf(owner), via: "leader" } as const;
    return { keys, follower: follow(store, bucket.name, onRow, () => keys.clear(), options) };
  };

  const read = async (owner: string): Promise<ActorRow[]> => {
    const index = indexes.get(owner) ?? createIndex(owner);
    indexes.set(owner, index);
    await index.follower.refresh();
    const rows = await mapConcurrent([...index.keys], LEDGER_CONCURRENCY, async (key) => {
      const row = asDelegatedActor((await bucket.get(key))?.value);
      if (row === undefined) index.keys.delete(key);
      return row ?? [];
    });
    return rows.flat();
  };
  return (owner) => enqueue(owner, () => read(owner));
}
