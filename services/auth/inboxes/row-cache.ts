/** A copy in memory of the rows of one kind. It can be stale, so each write is a compare-and-set on the copied revision. */
import type { z } from "zod";
import { type Bucket, type Row, unreadableRowError } from "../../../shared/core/broker/storage/bucket.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";

const PAGE = 1000;

export class RowCache<T extends object> {
  readonly rows = new Map<string, Row<T>>();
  readonly #bucket: Bucket;
  readonly #filter: string;
  readonly #schema: z.ZodType<T>;
  #cursor = 1;

  constructor(bucket: Bucket, filter: string, schema: z.ZodType<T>) {
    this.#bucket = bucket;
    this.#filter = filter;
    this.#schema = schema;
  }

  get(key: string): T | undefined {
    return this.rows.get(key)?.value;
  }

  /** Copies the rows that others have written. Throws once for an unreadable row, and continues after it next time. */
  async refresh(onChange: (key: string, before: T | undefined) => void): Promise<void> {
    const request = { filter: this.#filter, cursor: this.#cursor, limit: PAGE };
    for await (const { key, seq, kind, data } of this.#bucket.rows(request)) {
      this.#cursor = seq + 1;
      const before = this.rows.get(key);
      if (before !== undefined && before.revision >= seq) continue;
      this.rows.delete(key);
      if (kind === "marker") continue;
      const value = this.#schema.safeParse(parseJson(data)).data;
      if (value === undefined) throw unreadableRowError(key);
      this.rows.set(key, { value, revision: seq });
      onChange(key, before?.value);
    }
  }

  /** Reads one row from the stream's leader. */
  async reload(key: string): Promise<T | undefined> {
    const row = await this.#bucket.read(key, this.#schema);
    if (row === undefined) this.rows.delete(key);
    else this.rows.set(key, row);
    return row?.value;
  }

  /** Returns false if somebody else has changed the row. The copy then has that change. */
  async tryPut(key: string, value: T): Promise<boolean> {
    const revision = await this.#bucket.tryPut(key, value, { ifRevision: this.rows.get(key)?.revision });
    if (revision === undefined) await this.reload(key);
    else this.rows.set(key, { value, revision });
    return revision !== undefined;
  }

  async remove(key: string): Promise<void> {
    await this.#bucket.prune(key);
    this.rows.delete(key);
  }
}
