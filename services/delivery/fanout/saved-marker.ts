/**
 * Saves a second copy of a group's marker in the leases bucket, which has no age limit.
 *
 * The original is in the stream of copies, exempt from that stream's age limit through `Nats-TTL: never`. A starting
 * broker ignores this header, and can remove a marker that is older than the limit.
 * Without the saved marker, the next writer would repeat every copy made since each member joined.
 *
 * Invariants
 * 1. A marker is saved only after its batch is stored. A missed or late save can therefore repeat copies but never skip
 *    any, so a save needs no fence, and a failed save does not stop the writer.
 * 2. The saved marker is used only if the original has expired. If the stream was lost, so were the copies, and they
 *    must be written again.
 */
import { z } from "zod";
import { type StoredMarker, matchesGroupCount } from "../../../shared/messaging/server/markers.ts";
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { encodeJson, parseJson } from "../../../shared/core/contract/json.ts";
import { bucketStream, leaseKey, spaceNames } from "../../../shared/core/contract/names.ts";
import { MarkerRow } from "../../../shared/messaging/rows.ts";
import type { Marker } from "./marker.ts";
import type { GroupWriterOptions } from "./types.ts";

const SAVE_EVERY_MS = 1000;
const SavedMarker = z.object({ row: MarkerRow, seq: z.number() });

export type MarkerSaver = {
  /** Saves this marker, or a later one, within a second. */
  readonly onStored: (marker: Marker) => void;
  readonly flush: () => Promise<void>;
};

export function createMarkerSaver(options: GroupWriterOptions): MarkerSaver {
  const writer = createWriter({ nc: options.nc });
  let unsaved: Marker | undefined;
  let timer: NodeJS.Timeout | undefined;
  const flush = async (): Promise<void> => {
    clearTimeout(timer);
    const marker = unsaved;
    [unsaved, timer] = [undefined, undefined];
    if (marker !== undefined) await writer.append(...locationOf(options), encodeJson(marker)).catch(() => undefined);
  };
  return {
    flush,
    onStored: (marker) => {
      // Skip a marker that is sealed while the group count changes: no writer could resume from it.
      if (marker.row.state !== undefined) return;
      unsaved = marker;
      timer ??= setTimeout(() => void flush(), SAVE_EVERY_MS).unref();
    },
  };
}

/** For a group without a marker: returns the saved one if the age limit removed the original. */
export async function readExpiredMarker(options: GroupWriterOptions): Promise<StoredMarker | undefined> {
  const { nc, space, groups } = options;
  const entry = await leaderLast(nc, ...locationOf(options));
  const saved = entry && SavedMarker.safeParse(parseJson(entry.data)).data;
  if (entry === undefined || saved === undefined || !matchesGroupCount(saved.row, groups)) return undefined;
  const { config, created, firstSeq } = await streamState(nc, spaceNames(space).dlv);
  // Expired, not lost: the stream of copies (`dlv`) predates the save, and its start has moved past the marker.
  const hasExpired = config.max_age > 0 && Date.parse(created) <= entry.timeMs && firstSeq > saved.seq;
  // `seq` is 0 because the stream no longer has a marker.
  return hasExpired ? { row: saved.row, seq: 0, timeMs: entry.timeMs } : undefined;
}

function locationOf({ space, group }: GroupWriterOptions): readonly [stream: string, subject: string] {
  const { leases } = spaceNames(space).bucket;
  return [bucketStream(leases), kvKey(leases, leaseKey("delivery", "marker", group))];
}
