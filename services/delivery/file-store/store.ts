/**
 * Reads and removes the files in a space's object store.
 *
 * Invariants
 * 1. A file's record is written with create or compare-and-set, so an upload is either finished or removed, never both.
 * 2. A removal first marks the record, and the mark expires. If the process dies before the chunks are purged, they then
 *    look like an abandoned upload, and the sweep removes them.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { apiRequest } from "../../../shared/core/broker/api.ts";
import { eraseMessage } from "../../../shared/core/broker/storage/delete.ts";
import { type StoredEntry, entriesAfter, leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { type Writer, createWriter, putMessage, unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { subjectCounts } from "../../../shared/core/broker/streams/subject-counts.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import {
  type FileRef,
  type StoredFile,
  decodeFileRecord,
  encodeRemovedRecord,
  fileIdOfIndex,
  fileSubjects,
} from "../../../shared/messaging/contract/file-store.ts";
import type { Destination } from "../../../shared/messaging/contract/recipients-shapes.ts";

export type FileLimits = {
  readonly maxBytes: number;
  readonly quotaBytes: number;
  readonly spaceBytes: number;
  readonly retentionSeconds: number;
};

/** `file` is `undefined` if it has been removed. */
type FileRecord = { readonly file: StoredFile | undefined; readonly seq: number };

const REMOVAL_MARK_SECONDS = 86_400;

export class FileStore {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly stream: string;
  readonly subjects: ReturnType<typeof fileSubjects>;
  readonly writer: Writer;

  constructor(nc: NatsConnection, space: string) {
    this.nc = nc;
    this.space = space;
    this.stream = spaceNames(space).files;
    this.subjects = fileSubjects(space);
    this.writer = createWriter({ nc });
  }

  entries(filter: string, after = 0): AsyncGenerator<StoredEntry, undefined> {
    return entriesAfter(this.nc, { stream: this.stream, filter, after });
  }

  async chunkAfter(ref: FileRef, after: number): Promise<StoredEntry | undefined> {
    return (await this.entries(this.subjects.chunks(ref), after).next()).value;
  }

  /** An unfinished upload has no record. */
  async record(id: string): Promise<FileRecord | undefined> {
    const entry = await leaderLast(this.nc, this.stream, this.subjects.record(id));
    return entry && { file: decodeFileRecord(entry.data), seq: entry.seq };
  }

  /** Yields the files that the index lists. The caller must check who may read each. */
  async *find(digest: string, reader?: Destination): AsyncGenerator<{ file: StoredFile; seq: number }> {
    for await (const { subject } of this.entries(this.subjects.indexOfDigest(digest, reader))) {
      const record = await this.record(fileIdOfIndex(subject));
      if (record?.file?.digest === digest) yield { file: record.file, seq: record.seq };
    }
  }

  /** Uses the broker's index, and so reads no chunk from its disk. It can miss a subject while others are removed. */
  async *listSubjects(filter: string): AsyncGenerator<readonly [subject: string, messages: number]> {
    for (let offset = 0; ;) {
      const { bySubject, isComplete } = await subjectCounts(this.nc, this.stream, filter, offset);
      yield* bySubject;
      if (isComplete || bySubject.length === 0) return;
      offset += bySubject.length;
    }
  }

  /** `recordSeq` is 0 for an unfinished upload. Returns false, and removes nothing, if the record has changed. */
  async remove(ref: FileRef, recordSeq: number): Promise<boolean> {
    if (!(await this.#markRemoved(ref, recordSeq))) return false;
    await this.#purge(ref);
    return true;
  }

  /** Like `remove`, but the broker also overwrites the file's content. */
  async erase(ref: FileRef, recordSeq: number): Promise<boolean> {
    if (!(await this.#markRemoved(ref, recordSeq))) return false;
    for await (const { seq } of this.entries(this.subjects.chunks(ref))) await eraseMessage(this.nc, this.stream, seq);
    await this.#purge(ref);
    return true;
  }

  async #markRemoved(ref: FileRef, recordSeq: number): Promise<boolean> {
    const { stream, subjects, writer } = this;
    const headers = { [Header.Rollup]: "sub", [Header.Ttl]: String(REMOVAL_MARK_SECONDS) };
    const mark = encodeRemovedRecord(this.space, ref);
    const marked = await unlessConflict(
      putMessage(writer, stream, subjects.record(ref.id), mark, recordSeq, { headers }),
    );
    return marked !== undefined;
  }

  async #purge(ref: FileRef): Promise<void> {
    const { nc, stream, subjects } = this;
    for (const filter of [subjects.indexOfFile(ref.id), subjects.chunks(ref)])
      await apiRequest(nc, jsApi.streamPurge(stream), "remove a file", { filter });
  }
}
