/**
 * The rows of runs. This host keeps a copy of those that are open: unfinished, or not yet cleaned up. Scheduling uses
 * the copy, and changes are decided by compare-and-set. Finished runs are read from the bucket, and only indexed here.
 *
 * Invariant: a cached row is only ever replaced by a later revision.
 */
import { EventEmitter } from "node:events";
import { LRUCache } from "lru-cache";
import { z } from "zod";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { directCount } from "../../../shared/core/broker/storage/pages.ts";
import type { Row } from "../../../shared/core/broker/storage/bucket.ts";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { PrunedRow, RunRow, type Watch, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import { type IndexedRun, createRunIndex } from "./run-index.ts";
import { type Store, watchRows } from "./store.ts";
import { nextMatch } from "./watcher.ts";
import { withFastPath } from "../../../shared/core/contract/hot-schema.ts";

const UPDATE_ATTEMPTS = 8;
const PAGE = 500;
/** Finished rows stay cached for a while, for callers that are waiting for them. */
const RECENT_ROWS = 256;
const RECHECKED_ROWS = 100;
const READ_CONCURRENCY = 16;
/** Pass this to `onChange` to be notified of changes to every run. */
export const ANY_RUN = "*";

const StoredRow = z.union([RunRow, PrunedRow]);
const isPruned = (row: object | undefined): row is z.infer<typeof PrunedRow> => row !== undefined && "pruned" in row;

/** A run that has been cleaned up or, without `row`, one of which only a `PrunedRow` is left. */
export type FinishedRun = { readonly runId: string; readonly endedAt: number; readonly row?: RunRow };

export type RunTable = {
  /** The row of an open run, or of one that finished or was read recently. */
  readonly cached: (runId: string) => RunRow | undefined;
  readonly open: () => RunRow[];
  /** Reads the finished runs, in the order in which they were stored. */
  readonly finished: () => AsyncGenerator<FinishedRun>;
  /** The finished runs that this host knows of, newest first. Call `catchUp` and `forgetPruned` before. */
  readonly indexed: () => readonly IndexedRun[];
  /** The mark of a pruned row lasts only a second, so `catchUp` can miss it. This finds such runs by counting rows. */
  readonly forgetPruned: () => Promise<void>;
  /** Yields every run once: the open ones, then the finished ones. */
  readonly stored: () => AsyncGenerator<RunRow>;
  /** The number of runs that have not ended. */
  readonly unfinished: () => number;
  /** Reads the current row from the stream leader. */
  readonly read: (runId: string) => Promise<RunRow | undefined>;
  /** Throws `conflict` if the run exists. */
  readonly create: (row: RunRow) => Promise<void>;
  /**
   * Applies the fields that `change` returns and resolves to the new row. If `change` returns `undefined`, writes
   * nothing and resolves to `undefined`. `change` may be called several times.
   */
  readonly update: (runId: string, change: (row: RunRow) => Partial<RunRow> | undefined) => Promise<RunRow | undefined>;
  readonly remove: (runId: string) => Promise<void>;
  /** Reads other hosts' changes. Returns a watch for the next one. */
  readonly catchUp: () => Promise<Watch>;
  /** Reads some open rows again, in turn. A host that was cut off may have missed that a run ended and was pruned. */
  readonly recheck: () => Promise<void>;
  /** Whether the broker has lost a row that this host has seen, as it can in a power cut. Also true if the newest row was pruned. */
  readonly hasRolledBack: () => Promise<boolean>;
  /** Returns a function that removes the listener. */
  readonly onChange: (runId: string, listener: (row: RunRow) => void) => () => void;
};

export function createRunTable({ nc, workflow }: Store): RunTable {
  const rows = new Map<string, Row<RunRow>>();
  const recent = new LRUCache<string, Row<RunRow>>({ max: RECENT_ROWS });
  const cached = (runId: string): Row<RunRow> | undefined => rows.get(runId) ?? recent.get(runId);
  const unfinished = new Set<string>();
  const index = createRunIndex();
  let forgetting: Promise<void> | undefined;
  let toRecheck: string[] = [];
  const changes = new EventEmitter<Record<string, [RunRow]>>().setMaxListeners(0);
  let readThrough = 0;
  let newest = 0;

  const remember = (value: RunRow, revision: number): RunRow => {
    if (revision <= (cached(value.runId)?.revision ?? 0)) return value;
    newest = Math.max(newest, revision);
    (value.cleanedUp === true ? rows : recent).delete(value.runId);
    (value.cleanedUp === true ? recent : rows).set(value.runId, { value, revision });
    index.set(value.runId, value);
    if (value.end === undefined) unfinished.add(value.runId);
    else unfinished.delete(value.runId);
    for (const event of [value.runId, ANY_RUN]) changes.emit(event, value);
    return value;
  };
  const forget = (runId: string): void => [rows, recent, unfinished, index].forEach((each) => each.delete(runId));
  const read = async (runId: string): Promise<Row<RunRow> | undefined> => {
    const before = cached(runId);
    const found = await workflow.read(workflowKey.state(runId), StoredRow);
    if (found !== undefined && !isPruned(found.value)) {
      return { value: remember(found.value, found.revision), revision: found.revision };
    }
    // The run may have been created during the read.
    if (cached(runId) === before) forget(runId);
    if (found !== undefined) index.set(runId);
    return undefined;
  };
  const write = async (row: RunRow, revision: number): Promise<RunRow> =>
    remember(row, await workflow.put(workflowKey.state(row.runId), row, { ifRevision: revision }));
  const forgetMissing = async (): Promise<void> => {
    const missing = new Set(index.ids());
    for await (const { key, pruned } of workflow.rows({ filter: workflowKey.states, limit: PAGE })) {
      if (pruned !== true) missing.delete(runIdOf(key));
    }
    // A replica may have answered, so the leader must confirm each.
    await mapConcurrent([...missing], READ_CONCURRENCY, read);
  };

  const table: RunTable = {
    cached: (runId) => cached(runId)?.value,
    open: () => Array.from(rows.values(), ({ value }) => value),
    async *finished() {
      for await (const { data, timeMs } of workflow.rows({ filter: workflowKey.states, limit: PAGE })) {
        const row = parseRow(data);
        if (isPruned(row)) yield { runId: row.pruned, endedAt: timeMs };
        else if (row?.cleanedUp === true && row.end !== undefined) yield { runId: row.runId, endedAt: row.end.at, row };
      }
    },
    indexed: index.finished,
    forgetPruned: async () => {
      const known = index.size();
      if (known <= (await directCount(nc, workflow.stream, workflow.subject(workflowKey.states)))) return;
      await (forgetting ??= forgetMissing().finally(() => (forgetting = undefined)));
    },
    async *stored() {
      await table.catchUp();
      const open = new Map(rows);
      for (const { value } of open.values()) yield value;
      for await (const { runId, row } of table.finished()) if (row !== undefined && !open.has(runId)) yield row;
    },
    unfinished: () => unfinished.size,
    read: async (runId) => (await read(runId))?.value,
    create: async (row) => {
      await write(row, 0);
    },
    update: async (runId, change) => {
      // The cached row is usually current, and the compare-and-set detects when it is not.
      // If `change` declines the cached row, no write would detect that, so the row is read from the leader.
      let copy = rows.get(runId);
      return retryOnConflict(UPDATE_ATTEMPTS, async () => {
        const found = copy !== undefined && change(copy.value) !== undefined ? copy : await read(runId);
        copy = undefined;
        if (found === undefined) throw runNotFound(runId);
        const fields = change(found.value);
        return fields && write({ ...found.value, ...fields }, found.revision);
      });
    },
    remove: async (runId) => {
      await workflow.prune(workflowKey.state(runId));
      forget(runId);
    },
    recheck: async () => {
      if (toRecheck.length === 0) toRecheck = [...rows.keys()];
      for (const runId of toRecheck.splice(-RECHECKED_ROWS)) await read(runId);
    },
    catchUp: async () => {
      const request = { filter: workflowKey.states, cursor: readThrough + 1, limit: PAGE };
      for await (const { key, seq, data, pruned } of workflow.rows(request)) {
        const row = parseRow(data);
        if (pruned === true || isPruned(row)) forget(runIdOf(key));
        if (row !== undefined && !isPruned(row)) remember(row, seq);
        else if (pruned !== true) index.set(runIdOf(key));
        readThrough = Math.max(readThrough, seq);
      }
      return watchRows(workflow, workflowKey.states, readThrough);
    },
    hasRolledBack: async () =>
      newest > 0 && (await nextMatch(nc, watchRows(workflow, workflowKey.states, newest - 1))) === undefined,
    onChange: (runId, listener) => {
      changes.on(runId, listener);
      return () => void changes.off(runId, listener);
    },
  };
  return table;
}

const runIdOf = (key: string): string => key.slice(key.indexOf(".") + 1);

/** A row that a newer version wrote is left to the hosts that can read it. */
const parseRow = (data: Uint8Array) => withFastPath(StoredRow).safeParse(parseJson(data)).data;

/** Resolves with the run's row once it satisfies `isReady`, or with `undefined` after `timeoutMs` or an abort. */
export function waitForRow(
  table: RunTable,
  runId: string,
  isReady: (row: RunRow) => boolean,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<RunRow | undefined> {
  return new Promise((resolve) => {
    const current = table.cached(runId);
    if (current !== undefined && isReady(current)) return resolve(current);
    const end = (row?: RunRow): void => {
      clearTimeout(timer);
      stopListening();
      signal.removeEventListener("abort", giveUp);
      resolve(row);
    };
    const giveUp = (): void => end();
    const timer = setTimeout(giveUp, signal.aborted ? 0 : timeoutMs);
    const stopListening = table.onChange(runId, (row) => (isReady(row) ? end(row) : undefined));
    signal.addEventListener("abort", giveUp);
  });
}

export const runNotFound = (runId: string): CotalError =>
  notExecuted(ErrorCode.NotFound, `you have no run with the id ${runId}`, "list your runs with cotal run list");
