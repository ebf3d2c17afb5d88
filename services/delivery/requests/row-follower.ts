/**
 * Passes on the rows of one kind as they change. It saves which earlier revisions are still needed, so that after a restart
 * or a reconnect it reads only those, and what has changed since.
 *
 * Invariant: what is saved is in the same stream as the rows, and after them. A broker that loses any of them loses that too.
 */
import { z } from "zod";
import type { Row } from "../../../shared/core/broker/storage/bucket.ts";
import { kvKeyOf } from "../../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { type CursorStore, cursorKey, readCursor } from "./cursors.ts";
import { type Entry, readRows } from "./lookup/read.ts";

export type Followed<T> = {
  readonly kind: "request" | "a2atask";
  readonly schema: z.ZodType<T>;
  readonly onRow: (key: string, row: Row<T>) => void;
  /** Until when a restarted process needs this row, in epoch milliseconds. */
  readonly neededUntil: (row: T) => number;
  /** Called before the rows are passed on again. Their revisions can then be lower than before. */
  readonly onRestart?: () => void;
};

/** The first and the last revision. */
const Range = z.tuple([z.int(), z.int()]);
type Range = z.infer<typeof Range>;

/** Below the revision `next`, only the rows in `ranges` are needed. */
const Saved = z.object({ next: z.int(), ranges: z.array(Range) });
type Saved = z.infer<typeof Saved>;

const PAGE_ROWS = 256;
const MINUTE_MS = 60_000;
/** Ranges that are closer than this are read together. */
const MIN_GAP = 64;
const MAX_RANGES = 2000;
/** It saves when that spares a restart this many revisions. */
const MIN_SAVING = 1024;

export class RowFollower<T> {
  readonly #store: CursorStore;
  readonly #followed: Followed<T>;
  /** The revisions of the needed rows, by the minute until which they are needed. */
  readonly #needed = new Map<number, Range>();
  #connection: number | undefined;
  #saved: Saved = { next: 1, ranges: [] };
  #next = 1;

  constructor(store: CursorStore, followed: Followed<T>) {
    this.#store = store;
    this.#followed = followed;
  }

  /** Passes on the rows that have changed since the last call. Calls must not overlap. */
  async read(): Promise<void> {
    const { records, connectionChanges, signal } = this.#store;
    const { kind, schema } = this.#followed;
    if (this.#connection !== connectionChanges()) await this.#resume();
    for await (const row of records.scan(schema, {
      filter: recordFilter(kind),
      cursor: this.#next,
      limit: PAGE_ROWS,
    })) {
      if (signal.aborted) return;
      this.#passOn(row.key, row);
      this.#next = row.revision + 1;
    }
  }

  /** `revisions` are those of further rows that a restart needs. What any process saves is true, so the last write wins. */
  async save(revisions: readonly number[] = []): Promise<void> {
    const { records, connectionChanges } = this.#store;
    const [connection, next] = [this.#connection, this.#next];
    for (const minute of this.#needed.keys()) if (minute * MINUTE_MS < Date.now()) this.#needed.delete(minute);
    const single = revisions.filter((each) => each > 0 && each < next).map((each): Range => [each, each]);
    const ranges = merge([...this.#needed.values(), ...single], MIN_GAP);
    if (lengthOf(this.#saved.ranges) + next - this.#saved.next - lengthOf(ranges) < MIN_SAVING) return;
    const { revision } = await readCursor(records, this.#cursorName, Saved);
    if (connection !== connectionChanges()) return;
    await records.tryPut(cursorKey(this.#cursorName), { next, ranges }, { ifRevision: revision });
    this.#saved = { next, ranges };
  }

  async #resume(): Promise<void> {
    const { records, connectionChanges } = this.#store;
    const connection = connectionChanges();
    this.#followed.onRestart?.();
    this.#needed.clear();
    const { value: saved = { next: 1, ranges: [] } } = await readCursor(records, this.#cursorName, Saved);
    for (const range of saved.ranges) await this.#readRange(range);
    [this.#connection, this.#saved, this.#next] = [connection, saved, saved.next];
  }

  #readRange([first, last]: Range): Promise<void> {
    const { nc, records, signal } = this.#store;
    const { kind, schema } = this.#followed;
    signal.throwIfAborted();
    const onEntry = ({ subject, seq, data }: Entry): boolean => {
      const value = seq <= last ? schema.safeParse(parseJson(data)).data : undefined;
      if (value !== undefined) this.#passOn(kvKeyOf(records.name, subject) ?? "", { value, revision: seq });
      return seq < last;
    };
    const position = { stream: records.stream, filter: records.subject(recordFilter(kind)), after: first - 1 };
    return readRows(nc, { ...position, lastSeq: last, onEntry }, Math.min(PAGE_ROWS, last - first + 1));
  }

  #passOn(key: string, row: Row<T>): void {
    const { onRow, neededUntil } = this.#followed;
    onRow(key, row);
    const until = neededUntil(row.value);
    if (until < Date.now()) return;
    const minute = Math.ceil(until / MINUTE_MS);
    this.#needed.set(minute, [this.#needed.get(minute)?.[0] ?? row.revision, row.revision]);
  }

  get #cursorName(): string {
    return `follow-${this.#followed.kind}`;
  }
}

const lengthOf = (ranges: readonly Range[]): number => ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);

function merge(ranges: readonly Range[], gap: number): Range[] {
  const merged: Range[] = [];
  for (const [first, last] of ranges.toSorted(([a], [b]) => a - b)) {
    const previous = merged.at(-1);
    if (previous !== undefined && first - previous[1] <= gap) previous[1] = Math.max(previous[1], last);
    else merged.push([first, last]);
  }
  return merged.length > MAX_RANGES ? merge(merged, 2 * gap) : merged;
}
