/**
 * Removes expired files and abandoned uploads, and measures what remains. Every instance may sweep at the same time.
 *
 * Invariant: a file does not expire while its thread is in use, or while an unread message refers to it.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { decodeFileRecord, fileOfChunks } from "../../../shared/messaging/contract/file-store.ts";
import { FILE_CHUNK_BYTES, type FileUsage } from "../../../shared/messaging/contract/files.ts";
import { countConnectionChanges } from "../connection-count.ts";
import { createLookup } from "../requests/lookup/lookup.ts";
import type { FileLimits } from "../file-store/store.ts";
import { isInThread } from "../file-store/threads.ts";
import { createUnreadCheck } from "./unread.ts";
import type { WriteDeps } from "./write.ts";

const MAX_IDLE_SECONDS = 3600;
const MAX_LISTED_OWNERS = 20;
/** With the default retention, a file that is still in use is checked once a day. */
const CHECKS_PER_RETENTION = 30;

/** An upload without a new chunk for this long is abandoned. */
export const uploadIdleSeconds = ({ retentionSeconds }: FileLimits): number =>
  Math.min(MAX_IDLE_SECONDS, retentionSeconds);

/** Returns the function that runs one sweep. */
export function createFileSweep(
  deps: WriteDeps,
  signal: AbortSignal,
  onError: (error: unknown) => void,
): (now: number) => Promise<void> {
  const { store, limits, telemetry } = deps;
  const { nc, space } = store;
  const records = bucketOf({ store: nc, space }, "records");
  const cursors = { nc, records, signal, connectionChanges: countConnectionChanges(nc) };
  const retentionMs = limits.retentionSeconds * 1000;
  /** By the id of a file that is still in use after its time: when to check that again. */
  let kept = new Map<string, number>();

  const removeExpired = async (now: number): Promise<void> => {
    const cutoff = now - retentionMs;
    const isUnread = createUnreadCheck({ store: nc, space, messages: createLookup(cursors, space, onError).messages });
    const stillKept = new Map<string, number>();
    for await (const { data, seq, timeMs } of store.entries(store.subjects.allRecords)) {
      if (timeMs > cutoff) break;
      const file = decodeFileRecord(data);
      if (file === undefined) continue;
      const checkAt = kept.get(file.id) ?? 0;
      if (now < checkAt) stillKept.set(file.id, checkAt);
      else if ((await isInThread(store, file, cutoff)) || (await isUnread(file)))
        stillKept.set(file.id, now + retentionMs / CHECKS_PER_RETENTION);
      else if (await store.remove(file, seq)) telemetry.onRemoved("expired");
    }
    kept = stillKept;
  };

  return async (now) => {
    await removeExpired(now);
    await removeAbandoned(deps);
    telemetry.onUsage(await fileUsage(deps));
  };
}

async function removeAbandoned({ store, limits, telemetry }: WriteDeps): Promise<void> {
  const { nc, stream, subjects } = store;
  const cutoff = Date.now() - uploadIdleSeconds(limits) * 1000;
  const records = new Set<string>();
  for await (const [subject] of store.listSubjects(subjects.allRecords)) records.add(subject);
  for await (const [subject] of store.listSubjects(subjects.allChunks)) {
    const ref = fileOfChunks(subject);
    if (records.has(subjects.record(ref.id))) continue;
    const lastChunk = await leaderLast(nc, stream, subject);
    if (lastChunk === undefined || lastChunk.timeMs > cutoff) continue;
    if (await store.remove(ref, 0)) telemetry.onRemoved("abandoned");
  }
}

/** Includes unfinished uploads, as the quota does. */
export async function fileUsage({ store, limits }: WriteDeps): Promise<FileUsage> {
  const byOwner = new Map<string, number>();
  let files = 0;
  for await (const [subject, chunks] of store.listSubjects(store.subjects.allChunks)) {
    const { owner } = fileOfChunks(subject);
    byOwner.set(owner, (byOwner.get(owner) ?? 0) + chunks * FILE_CHUNK_BYTES);
    files += 1;
  }
  const owners = [...byOwner].map(([owner, bytes]) => ({ owner, bytes })).toSorted((a, b) => b.bytes - a.bytes);
  const bytes = owners.reduce((sum, each) => sum + each.bytes, 0);
  return {
    files,
    bytes,
    quotaBytes: limits.quotaBytes,
    spaceBytes: limits.spaceBytes,
    owners: owners.slice(0, MAX_LISTED_OWNERS),
  };
}
