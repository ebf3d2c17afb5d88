/** Removes expired files and abandoned uploads, and measures what remains. Every instance may sweep at the same time. */
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { decodeFileRecord, fileOfChunks } from "../../../shared/messaging/contract/file-store.ts";
import { FILE_CHUNK_BYTES, type FileUsage } from "../../../shared/messaging/contract/files.ts";
import type { FileLimits } from "./store.ts";
import type { WriteDeps } from "./write.ts";

const MAX_IDLE_SECONDS = 3600;
const MAX_LISTED_OWNERS = 20;

/** An upload without a new chunk for this long is abandoned. */
export const uploadIdleSeconds = ({ retentionSeconds }: FileLimits): number =>
  Math.min(MAX_IDLE_SECONDS, retentionSeconds);

export async function sweepFiles(deps: WriteDeps): Promise<void> {
  await removeExpired(deps);
  await removeAbandoned(deps);
  deps.telemetry.onUsage(await fileUsage(deps));
}

async function removeExpired({ store, limits, telemetry }: WriteDeps): Promise<void> {
  const cutoff = Date.now() - limits.retentionSeconds * 1000;
  for await (const { data, seq, timeMs } of store.entries(store.subjects.allRecords)) {
    if (timeMs > cutoff) return;
    const file = decodeFileRecord(data);
    if (file !== undefined && (await store.remove(file, seq))) telemetry.onRemoved("expired");
  }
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
