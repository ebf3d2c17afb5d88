/**
 * Finds actors without reading every actor row.
 *
 * The ledger also keeps the rows of revoked actors, some of them for ever, and each finished run leaves one. So this
 * process remembers the keys of the wanted actors, and reads only the rows that have changed since the last request.
 *
 * Invariants
 * 1. A result includes every wanted actor that was stored before the request, by any process.
 * 2. Each remembered row is read again, because retention removes rows without leaving a marker.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { type Row, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { type FollowedRow, follow } from "../../../shared/core/broker/storage/follow.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { LEDGER_CONCURRENCY } from "../../../shared/identity/server/store.ts";

export type ActorIndex = {
  /** Reads the rows that have changed. The first call reads all rows. */
  readonly catchUp: () => Promise<void>;
  /** Catches up, and returns the wanted actors in order of last change. */
  readonly read: () => Promise<Row<ActorRow>[]>;
};

/** `filter` is a pattern of keys. A damaged row is left out, because nobody can sign in with it. */
export function createActorIndex(
  store: NatsConnection,
  space: string,
  filter: string,
  isWanted: (row: ActorRow) => boolean,
): ActorIndex {
  const bucket = bucketOf({ store, space }, "auth");
  const keys = new Set<string>();
  // Without the queue, one request could forget a key just after another has seen a new grant for it.
  const enqueue = createKeyedQueue();

  const asWanted = (key: string, value: unknown): ActorRow | undefined => {
    const row = ActorRow.safeParse(value).data;
    return row !== undefined && actorKey.actor(row) === key && isWanted(row) ? row : undefined;
  };
  const onRow = ({ key, value }: FollowedRow): void => {
    if (asWanted(key, value) === undefined) keys.delete(key);
    else keys.add(key);
  };
  const follower = follow(store, bucket.name, onRow, () => keys.clear(), { filter, via: "leader" });

  const readAgain = async (key: string): Promise<Row<ActorRow>[]> => {
    const stored = await bucket.get(key);
    const value = asWanted(key, stored?.value);
    if (stored !== undefined && value !== undefined) return [{ value, revision: stored.revision }];
    keys.delete(key);
    return [];
  };
  const read = async (): Promise<Row<ActorRow>[]> => {
    await follower.refresh();
    const rows = await mapConcurrent([...keys], LEDGER_CONCURRENCY, readAgain);
    return rows.flat().toSorted((a, b) => a.revision - b.revision);
  };
  return { catchUp: () => enqueue(filter, follower.refresh), read: () => enqueue(filter, read) };
}
