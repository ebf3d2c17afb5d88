/** Reads and removes the uploads in one manager's transfer bucket, which is a NATS object store (§8). */
import type { NatsConnection } from "@nats-io/transport-node";
import { administer } from "../../../shared/core/broker/admin.ts";
import { type StoredEntry, leaderLast, leaderNext } from "../../../shared/core/broker/storage/leader.ts";
import { subjectCounts } from "../../../shared/core/broker/streams/subject-counts.ts";
import { objectChunks, objectMeta } from "../../../shared/core/contract/broker-subjects.ts";
import { LIFECYCLE_UID } from "../../../shared/core/contract/grammar.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { objectStream, transferBucket, transferObject } from "../../../shared/core/contract/names.ts";
import { MAX_TRANSCRIPT_BYTES, UploadPosition } from "../../../shared/agents/contract/transfer.ts";
import { type Writer, createWriter } from "../../../shared/core/broker/storage/write.ts";

/** Bounds the reads that an upload of tiny chunks can cause. */
const MAX_CHUNKS = 4096;

/** An upload is named by `hex`, its transcript's digest. It is committed once its metadata message is stored. */
export type UploadBucket = {
  readonly isCommitted: (hex: string) => Promise<boolean>;
  /** Returns `undefined` if the last chunk's headers are malformed. */
  readonly position: (hex: string) => Promise<UploadPosition | undefined>;
  /** Returns `undefined` if the upload is too large. */
  readonly read: (hex: string) => Promise<Buffer | undefined>;
  /** Removes the metadata first, so that a crash in between leaves an ordinary unfinished upload. */
  readonly remove: (hex: string) => Promise<void>;
  readonly removeIdleSince: (timeMs: number) => Promise<void>;
};

/** `effect` wraps each purge, so that tests can simulate a crash around it. */
export function openBucket(
  nc: NatsConnection,
  space: string,
  instanceId: string,
  { effect }: Pick<Writer, "effect"> = createWriter({ nc }),
): UploadBucket {
  const bucket = transferBucket(space, instanceId);
  const stream = objectStream(bucket);
  const metaOf = (hex: string): string => objectMeta(bucket, transferObject(hex));
  const purge = (filter: string) =>
    effect(() => administer(nc, `purge from ${stream}`, ({ streams }) => streams.purge(stream, { filter })));
  return {
    isCommitted: async (hex) => (await leaderLast(nc, stream, metaOf(hex))) !== undefined,
    position: async (hex) => positionAfter(await leaderLast(nc, stream, objectChunks(bucket, hex))),
    read: async (hex) => {
      const chunks: Uint8Array[] = [];
      for (let seq = 0, bytes = 0; bytes <= MAX_TRANSCRIPT_BYTES && chunks.length <= MAX_CHUNKS;) {
        const chunk = await leaderNext(nc, stream, objectChunks(bucket, hex), seq + 1);
        if (chunk === undefined) return Buffer.concat(chunks);
        chunks.push(chunk.data);
        [seq, bytes] = [chunk.seq, bytes + chunk.data.length];
      }
      return undefined;
    },
    remove: async (hex) => {
      for (const subject of [metaOf(hex), objectChunks(bucket, hex)]) await purge(subject);
    },
    removeIdleSince: async (timeMs) => {
      for (const [subject] of (await subjectCounts(nc, stream, ">")).bySubject) {
        if (((await leaderLast(nc, stream, subject))?.timeMs ?? Infinity) < timeMs) await purge(subject);
      }
    },
  };
}

function positionAfter(chunk: StoredEntry | undefined): UploadPosition | undefined {
  if (chunk === undefined) return { offset: 0, chunks: 0, seq: 0 };
  const [offset, chunks] = [Header.TransferOffset, Header.TransferChunk].map((name) =>
    Number(chunk.headers?.get(name) || NaN),
  );
  return UploadPosition.safeParse({ offset, chunks, seq: chunk.seq }).data;
}

/** The instance ids of the managers whose buckets are not empty, including managers that no longer exist. */
export function managersWithUploads(nc: NatsConnection, space: string): Promise<string[]> {
  return administer(nc, "list transfer buckets", async ({ streams }) => {
    const ids: string[] = [];
    for await (const { config, state } of streams.list(objectChunks("*", "*"))) {
      // The space's files are in an object store too.
      const id = config.name.split("_").at(-1) ?? "";
      const isTransferBucket = LIFECYCLE_UID.test(id) && config.name === objectStream(transferBucket(space, id));
      if (isTransferBucket && state.messages > 0) ids.push(id);
    }
    return ids;
  });
}
