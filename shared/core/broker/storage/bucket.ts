/**
 * Reads and writes the JSON rows of a KV bucket.
 *
 * Invariants
 * 1. Reads of one row go to the stream leader, so they may guard a write (§13.9). Scans may be stale unless they ask
 *    for the leader.
 * 2. Every write is a create or a compare-and-set. A deleted row leaves a marker, which has a revision too.
 * 3. `read` and `update` never take an unreadable row for a missing one, because a newer version may have written it.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { z } from "zod";
import { kvKey } from "../../contract/broker-subjects.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../contract/errors.ts";
import { Header } from "../../contract/headers.ts";
import { withFastPath } from "../../contract/hot-schema.ts";
import { encodeJson, parseJson } from "../../contract/json.ts";
import { type BucketKey, type SpaceNames, bucketStream, spaceNames } from "../../contract/names.ts";
import { retryOnConflict } from "../errors.ts";
import { leaderLast } from "./leader.ts";
import { removeMatching, removeSubject } from "./remove.ts";
import { type BucketRow, type RowPage, type RowPageRequest, allRows, rowPage } from "./rows.ts";
import { isKvTombstone } from "./stored-headers.ts";
import { type Writer, createWriter, putMessage, unlessConflict } from "./write.ts";

export type Row<T> = { readonly value: T; readonly revision: number };
/** `timeMs` is when the broker stored the row. */
export type TimedRow<T> = Row<T> & { readonly timeMs: number };
/** `value` is `undefined` if the row was deleted or is not valid JSON. */
export type UncheckedRow = TimedRow<unknown> & { readonly deleted: boolean };

/** The revision to replace. If it is `undefined` or 0, the key must have neither a row nor a delete marker. */
export type Condition = { readonly ifRevision: number | undefined };

/** With `ttlSeconds`, the broker removes the row after that time. The bucket must allow message TTLs. */
type PutOptions = Condition & { readonly ttlSeconds?: number | undefined };

const UPDATE_ATTEMPTS = 8;
const LIST_PAGE = 100;

export class Bucket {
  readonly name: string;
  readonly stream: string;
  readonly #nc: NatsConnection;
  #givenWriter: Writer | undefined;

  constructor(nc: NatsConnection, name: string, writer?: Writer) {
    this.name = name;
    this.stream = bucketStream(name);
    this.#nc = nc;
    this.#givenWriter = writer;
  }

  get #writer(): Writer {
    return (this.#givenWriter ??= createWriter({ nc: this.#nc }));
  }

  /** The subject of a key or key pattern. */
  subject(key: string): string {
    return kvKey(this.name, key);
  }

  /** Reads a row or its delete marker, without validating it. */
  async get(key: string): Promise<UncheckedRow | undefined> {
    const entry = await leaderLast(this.#nc, this.stream, this.subject(key));
    if (entry === undefined) return undefined;
    const deleted = isKvTombstone(entry.headers);
    return { value: deleted ? undefined : parseJson(entry.data), revision: entry.seq, timeMs: entry.timeMs, deleted };
  }

  /** Returns `undefined` for a missing or deleted row. Throws `failed-precondition` if the row does not match. */
  async read<T>(key: string, schema: z.ZodType<T>): Promise<Row<T> | undefined> {
    const row = await this.get(key);
    if (row === undefined || row.deleted) return undefined;
    return { value: parseStored(key, schema, row.value), revision: row.revision };
  }

  /** Like `read`, but also throws if there is no row. */
  async require<T>(key: string, schema: z.ZodType<T>): Promise<Row<T>> {
    const row = await this.read(key, schema);
    if (row !== undefined) return row;
    throw notExecuted(ErrorCode.FailedPrecondition, `row ${key} is missing from ${this.name}`, "run cotal doctor");
  }

  /** Like `read`, but also returns `undefined` if the row does not match. */
  async readIfValid<T>(key: string, schema: z.ZodType<T>): Promise<TimedRow<T> | undefined> {
    const row = await this.get(key);
    const value = row && withFastPath(schema).safeParse(row.value).data;
    return row === undefined || value === undefined ? undefined : { value, revision: row.revision, timeMs: row.timeMs };
  }

  /** One page of rows and delete markers, in write order. */
  page(request: RowPageRequest): Promise<RowPage> {
    return rowPage(this.#nc, this.name, request);
  }

  /** Every row and delete marker, with one page in memory at a time. */
  rows(request: RowPageRequest): AsyncGenerator<BucketRow, void, undefined> {
    return allRows(this.#nc, this.name, request);
  }

  /** Like `rows`, but skips those that do not match. The schema sees `undefined` for a delete marker. */
  async *scan<T>(schema: z.ZodType<T>, request: RowPageRequest): AsyncGenerator<Row<T> & { key: string }, void> {
    for await (const { key, seq, kind, data } of this.rows(request)) {
      const parsed = withFastPath(schema).safeParse(kind === "marker" ? undefined : parseJson(data));
      if (parsed.success) yield { key, value: parsed.data, revision: seq };
    }
  }

  /** Scans the leader for the matching rows with a revision above `after`. */
  async list<T>(filter: string, schema: z.ZodType<T>, after = 0): Promise<(Row<T> & { key: string })[]> {
    const request = { filter, cursor: after + 1, limit: LIST_PAGE, via: "leader" } as const;
    const rows = [];
    for await (const row of this.scan(schema, request)) rows.push(row);
    return rows;
  }

  /** Returns the new revision. Throws `conflict` if the condition does not hold. */
  put(key: string, value: object, { ifRevision, ttlSeconds }: PutOptions): Promise<number> {
    const options = ttlSeconds === undefined ? undefined : { headers: { [Header.Ttl]: String(ttlSeconds) } };
    return putMessage(this.#writer, this.stream, this.subject(key), encodeJson(value), ifRevision, options);
  }

  /** Like `put`, but returns `undefined` if another writer got there first. */
  tryPut(key: string, value: object, options: PutOptions): Promise<number | undefined> {
    return unlessConflict(this.put(key, value, options));
  }

  /** Returns `undefined` if the key is taken. */
  tryCreate(key: string, value: object): Promise<number | undefined> {
    return this.tryPut(key, value, { ifRevision: 0 });
  }

  /**
   * Writes what `change` returns, and starts again after a conflict. `change` receives `undefined` for a missing or
   * deleted row, and returns `undefined` to write nothing.
   */
  update<T extends object>(key: string, change: (current: unknown) => T | undefined): Promise<T | undefined> {
    return retryOnConflict(UPDATE_ATTEMPTS, async () => {
      const row = await this.get(key);
      if (row?.deleted === false && row.value === undefined) throw unreadableRowError(key);
      const next = change(row?.value);
      if (next !== undefined) await this.put(key, next, { ifRevision: row?.revision });
      return next;
    });
  }

  /** Replaces that revision with a delete marker. Throws `conflict` if the row has changed. */
  delete(key: string, { ifRevision }: { readonly ifRevision: number }): Promise<number> {
    const headers = { [Header.KvOperation]: "DEL" };
    return this.#writer.cas(this.stream, this.subject(key), new Uint8Array(), ifRevision, { headers });
  }

  /** Removes a row for retention. Unlike `delete`, it leaves no lasting marker (see `remove.ts`). */
  prune(key: string): Promise<void> {
    return removeSubject(this.#nc, this.stream, this.subject(key));
  }

  pruneMatching(filter: string): Promise<void> {
    return removeMatching(this.#nc, this.stream, this.subject(filter));
  }
}

/** What a daemon's context has. `store` is a connection to the space's store account. */
export type BucketContext = { readonly store: NatsConnection; readonly writer?: Writer } & (
  | { readonly names: SpaceNames }
  | { readonly space: string }
);

export function bucketOf(context: BucketContext, bucket: BucketKey): Bucket {
  const names = "names" in context ? context.names : spaceNames(context.space);
  return new Bucket(context.store, names.bucket[bucket], context.writer);
}

/** Validates a stored value. `key` names it in the error. */
export function parseStored<T>(key: string, schema: z.ZodType<T>, value: unknown): T {
  const parsed = withFastPath(schema).safeParse(value);
  if (parsed.success) return parsed.data;
  throw unreadableRowError(key);
}

export function unreadableRowError(key: string): CotalError {
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `row ${key} cannot be parsed and was left unchanged`,
    "a newer version may have written it: run that version, or remove the row",
  );
}
