/** Keeps removed messages from returning, and erased ones from staying in the broker's files. */
import type { NatsConnection } from "@nats-io/transport-node";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { leaseKey, spaceNames } from "../../../shared/core/contract/names.ts";
import { watchReturnedMessages } from "../../../shared/daemon/returned-messages/watch.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import { streamsWithText, watchedStreams } from "../../../shared/spaces/contract/cleaned-streams.ts";
import { compactNewestFile } from "./compact.ts";

export type Cleaner = {
  /** Call it after removing messages from these streams. It does not wait. */
  readonly noteRemovals: (...streams: string[]) => void;
  /** Has the broker drop removed messages from its newest files, also from those of runs if `hasRuns` is set. */
  readonly compact: (hasRuns: boolean) => Promise<void>;
};

/** `nc` has the profile `store-cleaner`, and `store` is the provisioner's own connection. */
export function startCleaner(scope: SpaceScope, nc: NatsConnection, store: NatsConnection): Cleaner {
  const { space } = scope;
  const snapshots = bucketOf({ store, space }, "leases");
  const watched = Object.entries(watchedStreams(space)).map(([name, stream]) => ({
    stream,
    snapshots,
    snapshotKey: (range: number) => leaseKey("provisioner", `sequences-${name}`, range),
  }));
  const noteRemovals = watchReturnedMessages(nc, watched, scope.log, stopSignal(scope));
  const enqueue = createKeyedQueue();
  return {
    noteRemovals,
    compact: async (hasRuns) => {
      const streams = streamsWithText(space).filter(({ isForRuns }) => hasRuns || !isForRuns);
      for (const each of streams) await enqueue(each.stream, () => compactNewestFile(nc, each));
      // The compaction has also dropped the markers of the runs' rows. An erased request keeps its row.
      noteRemovals(spaceNames(space).task, ...(hasRuns ? streams.map(({ stream }) => stream) : []));
    },
  };
}
