/**
 * An in-memory list of the waiting checkpoints, updated from the statuses written since its last refresh.
 *
 * It may be slightly stale, so whoever acts on an entry reads that checkpoint from the stream leader first.
 */
import pLimit from "p-limit";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import type { BucketRow } from "../../../shared/core/broker/storage/rows.ts";
import type { CheckpointRef } from "../../../shared/checkpoints/contract/shapes.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { parseRecordKey, recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { CheckpointStatus } from "../../../shared/checkpoints/rows.ts";
import type { Approvers } from "./approvers.ts";
import type { CheckpointStore } from "./store.ts";

export type WaitingEntry = CheckpointRef & {
  readonly deadline: number;
  /** The revision of the status. */
  readonly revision: number;
  /** Set once the reconciler has made sure that the deadline's timer is scheduled. */
  armed?: true;
  /** Cached from the checkpoint's `spec` record. `null` if the checkpoint is not an approval. */
  approvers?: Approvers | null;
  /** When it was created, if it is an approval and the reconciler has read it. */
  askedAt?: number;
};

export type WaitingList = {
  /** Returns the entries in the order of their revisions. */
  readonly refresh: () => Promise<readonly WaitingEntry[]>;
  /** Makes the next refresh read every status, because a restarted broker may have lost writes. */
  readonly invalidate: () => void;
  /** An endpoint's waiting checkpoints at the last refresh. */
  readonly count: (endpoint: string) => number;
};

const PAGE = 1000;

export function createWaitingList({ store, names }: CheckpointStore): WaitingList {
  const entries = new Map<string, WaitingEntry>();
  const counts = new Map<string, number>();
  const count = (endpoint: string): number => counts.get(endpoint) ?? 0;
  const oneAtATime = pLimit(1);
  const filter = recordFilter("cp", "status");
  let cursor = 1;

  const refresh = async (): Promise<WaitingEntry[]> => {
    if (cursor === 1) entries.clear();
    // Direct gets are fast but may lag, so the leader supplies the last few rows.
    for (const via of ["direct", "leader"] as const) {
      for await (const row of bucketOf({ store, names }, "records").rows({ filter, cursor, limit: PAGE, via })) {
        const entry = entryOf(row);
        entries.delete(row.key);
        if (entry !== undefined) entries.set(row.key, entry);
        cursor = row.seq + 1;
      }
    }
    counts.clear();
    for (const { endpoint } of entries.values()) counts.set(endpoint, count(endpoint) + 1);
    return [...entries.values()];
  };
  return { refresh: () => oneAtATime(refresh), invalidate: () => void oneAtATime(() => (cursor = 1)), count };
}

function entryOf({ key, data, seq }: BucketRow): WaitingEntry | undefined {
  const status = CheckpointStatus.safeParse(parseJson(data)).data;
  if (status?.state !== "waiting") return undefined;
  const { endpoint, token } = parseRecordKey(key)?.values ?? {};
  if (endpoint === undefined || token === undefined) return undefined;
  return { endpoint, token, deadline: status.deadline, revision: seq };
}
