/**
 * The stored part of an index. A **segment** lists, for a range of sequences, the hash of each key and the sequence that
 * has it. It is split by hash into one row for each **shard**, so a search reads a small part of each segment.
 *
 * Invariants
 * 1. A row is only created and removed. One too many does no harm, because a search checks each message that it names.
 * 2. A row is removed only when the stream has no message of its range left.
 */
import { createHash, randomUUID } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { mapConcurrent } from "../../../../shared/core/async/map-concurrent.ts";
import { type Bucket, parseStored } from "../../../../shared/core/broker/storage/bucket.ts";
import { leaderNext } from "../../../../shared/core/broker/storage/leader.ts";
import { removeEntry } from "../../../../shared/core/broker/storage/remove.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { recordKey } from "../../../../shared/endpoints/rows/record-kinds.ts";
import { type Entry, readRows } from "./read.ts";

/** The message with the sequence `seqs[n]` has a key with the hash `hashes[n]`. */
export type Postings = { readonly hashes: number[]; readonly seqs: number[] };

/** What is indexed. */
export type Subjects = { readonly name: string; readonly stream: string; readonly filter: string };

/** It covers the sequences `after < seq <= upTo`. */
const SegmentRow = z.object({
  v: z.literal(1),
  after: z.int(),
  upTo: z.int(),
  hashes: z.array(z.number()),
  seqs: z.array(z.number()),
});
type SegmentRow = z.infer<typeof SegmentRow>;

/** Stored rows depend on this number and on the hash. To change either, or an index's keys, give the index a new name. */
const SHARDS = 64;
const CONCURRENT_WRITES = 8;
/** Four times what a segment adds, so that the check keeps up. */
const CHECKED_ROWS = 4 * SHARDS;

export const hashOf = (key: string): number => createHash("sha256").update(key).digest().readUInt32BE();

export const shardOf = (hash: number): number => hash % SHARDS;

export class Segments {
  readonly #nc: NatsConnection;
  readonly #records: Bucket;
  readonly #indexed: Subjects;
  /** The revision at which `removeEmpty` continues. */
  #checkFrom: number | undefined;

  constructor(nc: NatsConnection, records: Bucket, indexed: Subjects) {
    this.#nc = nc;
    this.#records = records;
    this.#indexed = indexed;
  }

  async add(after: number, upTo: number, { hashes, seqs }: Postings): Promise<void> {
    const rows = new Map<number, SegmentRow>();
    for (const [index, hash] of hashes.entries()) {
      const row = rows.get(shardOf(hash)) ?? { v: 1, after, upTo, hashes: [], seqs: [] };
      rows.set(shardOf(hash), row);
      row.hashes.push(hash);
      row.seqs.push(seqs[index] ?? 0);
    }
    const [kind, id] = [this.#indexed.name, randomUUID()];
    await mapConcurrent([...rows], CONCURRENT_WRITES, ([shard, row]) =>
      this.#records.put(recordKey("reqindex", { kind, token: String(shard), id }), row, { ifRevision: 0 }),
    );
  }

  /** Has at least the rows up to this revision. Throws if one is unreadable, because a search would then miss messages. */
  async readShard(shard: number, revision: number): Promise<Postings> {
    const postings: Postings = { hashes: [], seqs: [] };
    const onEntry = ({ subject, data }: Entry): boolean => {
      // The marker of a row that has just been removed is empty.
      if (data.length === 0) return true;
      const { hashes, seqs } = parseStored(subject, SegmentRow, parseJson(data));
      for (const hash of hashes) postings.hashes.push(hash);
      for (const seq of seqs) postings.seqs.push(seq);
      return true;
    };
    const filter = this.#records.subject(`reqindex.${this.#indexed.name}.${shard}.*`);
    await readRows(this.#nc, { stream: this.#records.stream, filter, after: 0, lastSeq: revision, onEntry });
    return postings;
  }

  /** Checks the next rows, and removes those whose messages have all expired or been deleted. */
  async removeEmpty(): Promise<void> {
    const { name, stream, filter } = this.#indexed;
    const page = { filter: `reqindex.${name}.*.*`, cursor: this.#checkFrom, limit: CHECKED_ROWS };
    const { rows, cursor } = await this.#records.page(page);
    const firstAfter = new Map<number, number>();
    for (const { key, seq, data } of rows) {
      const row = SegmentRow.safeParse(parseJson(data)).data;
      if (row === undefined) continue;
      const first = firstAfter.get(row.after) ?? (await leaderNext(this.#nc, stream, filter, row.after + 1))?.seq;
      firstAfter.set(row.after, first ?? Infinity);
      if ((first ?? Infinity) <= row.upTo) continue;
      await removeEntry(this.#nc, this.#records.stream, { subject: this.#records.subject(key), seq });
    }
    this.#checkFrom = cursor;
  }
}
