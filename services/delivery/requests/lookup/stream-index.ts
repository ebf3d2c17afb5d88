/**
 * Finds a stream's messages by keys in their content. The index is made from the stream itself, so it also has what clients
 * and earlier releases have stored without this service. Its older part is stored in segments, and its **tail** is in memory.
 *
 * Invariants
 * 1. Every message up to the stored cursor is in a segment. The cursor moves by compare-and-set, after the segment is stored.
 * 2. A search first reads everything after the cursor. So it finds each message that was stored before it began, and still is.
 * 3. Nothing here has a key itself, only 32 bits of its hash.
 */
import { LRUCache } from "lru-cache";
import { batchCalls } from "../../../../shared/core/async/batch-calls.ts";
import { leaderGet } from "../../../../shared/core/broker/storage/leader.ts";
import { streamState } from "../../../../shared/core/broker/streams/ensure.ts";
import { type CursorStore, Position, cursorKey, readCursor, survivingSeq } from "../cursors.ts";
import type { Entry, Reading } from "./read.ts";
import { type Postings, Segments, type Subjects, hashOf, shardOf } from "./segments.ts";

export type Source<T> = Subjects & {
  readonly read: (reading: Reading) => Promise<void>;
  /** Returns undefined for a malformed message, which no search finds. */
  readonly parse: (entry: Entry) => T | undefined;
  readonly keysOf: (value: T) => readonly string[];
};

export type Found<T> = { readonly seq: number; readonly value: T };

type Search = { readonly fromSeq?: number; readonly beforeSeq?: number; readonly isNewestFirst?: boolean };

/** What has been read after the sequence `after`. It continues the cursor that has this `revision`. */
type Tail = Postings & {
  readonly connection: number;
  readonly revision: number;
  after: number;
  position: Position;
  messages: number;
  bytes: number;
};

/** A tail becomes a segment when it reaches one of these. They bound what a search reads after a restart. */
export const SEGMENT = { messages: 4096, keys: 16_384, bytes: 32 * 2 ** 20 } as const;
/** The background work waits for this many new sequences. */
const MIN_UNREAD = SEGMENT.messages / 4;
/** One erasure makes several searches for the same keys. */
const SHARD_CACHE = { maxSize: 2 ** 20, ttl: 60_000, ttlAutopurge: true } as const;

const isFull = ({ messages, hashes, bytes }: Tail): boolean =>
  messages >= SEGMENT.messages || hashes.length >= SEGMENT.keys || bytes >= SEGMENT.bytes;

const seqsIn = ({ hashes, seqs }: Postings, wanted: ReadonlySet<number>): number[] =>
  seqs.filter((_, index) => wanted.has(hashes[index] ?? -1));

export class StreamIndex<T> {
  readonly #store: CursorStore;
  readonly #source: Source<T>;
  readonly #segments: Segments;
  readonly #shards = new LRUCache<string, Postings>({ ...SHARD_CACHE, sizeCalculation: ({ seqs }) => seqs.length + 1 });
  #tail: Tail | undefined;

  constructor(store: CursorStore, source: Source<T>) {
    this.#store = store;
    this.#source = source;
    this.#segments = new Segments(store.nc, store.records, source);
  }

  /** Yields the messages that have one of the keys, by default in order. A row that is rewritten meanwhile can come twice. */
  async *find(keys: readonly string[], search: Search = {}): AsyncGenerator<Found<T>> {
    const { fromSeq = 1, beforeSeq = Infinity, isNewestFirst = false } = search;
    const { stream, parse, keysOf } = this.#source;
    const [wanted, hashes, tried] = [new Set(keys), new Set(keys.map(hashOf)), new Set<number>()];
    // A row that is gone may have been rewritten since the tail was read.
    for (let mayHaveMore = keys.length > 0; mayHaveMore;) {
      mayHaveMore = false;
      const seqs = [...(await this.#candidates(hashes))].filter(
        (seq) => seq >= fromSeq && seq < beforeSeq && !tried.has(seq),
      );
      for (const seq of seqs.toSorted((a, b) => (isNewestFirst ? b - a : a - b))) {
        tried.add(seq);
        const entry = await leaderGet(this.#store.nc, stream, seq);
        mayHaveMore ||= entry === undefined;
        const value = entry && parse(entry);
        if (value !== undefined && keysOf(value).some((key) => wanted.has(key))) yield { seq, value };
      }
    }
  }

  /** Reads the new messages if there are many, so that a search has little left to read. */
  async keepUp(): Promise<void> {
    const { lastSeq } = await streamState(this.#store.nc, this.#source.stream);
    const { position } = this.#tail ?? (await this.#loadTail());
    if (Math.abs(lastSeq - position.seq) >= MIN_UNREAD) await this.#catchUp();
  }

  /** Storing a segment does this too, but a quiet space stores none, and would keep the hashes of erased messages. */
  removeEmptySegments(): Promise<void> {
    return this.#segments.removeEmpty();
  }

  async #candidates(hashes: ReadonlySet<number>): Promise<Set<number>> {
    const tail = await this.#catchUp();
    const seqs = new Set(seqsIn(tail, hashes));
    if (tail.revision === 0) return seqs;
    for (const shard of new Set([...hashes].map(shardOf))) {
      const key = `${tail.connection} ${tail.revision} ${shard}`;
      const postings = this.#shards.get(key) ?? (await this.#segments.readShard(shard, tail.revision));
      this.#shards.set(key, postings);
      for (const seq of seqsIn(postings, hashes)) seqs.add(seq);
    }
    return seqs;
  }

  /** Returns a tail that reaches the end of the stream. */
  readonly #catchUp = batchCalls<void, Tail>(async (calls) => {
    const { connectionChanges, signal } = this.#store;
    for (;;) {
      signal.throwIfAborted();
      const tail = await this.#loadTail();
      await this.#extend(tail);
      // The broker may have lost some of what has been read.
      if (tail.connection !== connectionChanges()) continue;
      if (!isFull(tail)) return calls.map(() => tail);
      await this.#storeSegment(tail);
    }
  });

  /** Starts a new tail if any process has moved the cursor. */
  async #loadTail(): Promise<Tail> {
    const connection = this.#store.connectionChanges();
    const { value, revision } = await readCursor(this.#store.records, this.#cursorName, Position);
    if (this.#tail?.connection === connection && this.#tail.revision === revision) return this.#tail;
    const position = value ?? { seq: 0, atMs: 0 };
    this.#tail = { connection, revision, after: position.seq, position, hashes: [], seqs: [], messages: 0, bytes: 0 };
    return this.#tail;
  }

  /** Reads until the stream ends or the tail is full. */
  async #extend(tail: Tail): Promise<void> {
    const { stream, filter, read, parse, keysOf } = this.#source;
    const { lastSeq, atMs } = await streamState(this.#store.nc, stream);
    const after = await survivingSeq(this.#store.nc, stream, tail.position, lastSeq);
    tail.after = Math.min(tail.after, after);
    let readTo = lastSeq;
    const onEntry = (entry: Entry): boolean => {
      const value = parse(entry);
      for (const key of new Set(value === undefined ? [] : keysOf(value))) {
        tail.hashes.push(hashOf(key));
        tail.seqs.push(entry.seq);
      }
      tail.messages += 1;
      tail.bytes += entry.data.length;
      if (isFull(tail)) readTo = Math.min(readTo, entry.seq);
      return !isFull(tail);
    };
    if (after < lastSeq) await read({ stream, filter, after, lastSeq, onEntry });
    tail.position = { seq: readTo, atMs };
  }

  async #storeSegment(tail: Tail): Promise<void> {
    const { records, connectionChanges } = this.#store;
    // Another process may have stored the same messages meanwhile.
    if ((await this.#loadTail()) !== tail) return;
    await this.#segments.add(tail.after, tail.position.seq, tail);
    if (tail.connection !== connectionChanges()) return;
    await records.tryPut(cursorKey(this.#cursorName), tail.position, { ifRevision: tail.revision });
    await this.#segments.removeEmpty();
  }

  get #cursorName(): string {
    return `index-${this.#source.name}`;
  }
}
