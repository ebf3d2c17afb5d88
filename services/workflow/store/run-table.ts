/**
 * This host's copy of every run's row. Listings and scheduling use the copy; changes are decided by compare-and-set.
 *
 * Invariant: a cached row is only ever replaced by a later revision.
 */
import { EventEmitter } from "node:events";
import { z } from "zod";
import { retryOnConflict } from "../../../shared/broker/errors.ts";
import { allRows } from "../../../shared/broker/storage/rows.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/protocol/base/errors.ts";
import { parseJson } from "../../../shared/protocol/base/json.ts";
import { PrunedRow, RunRow, type Watch, workflowKey } from "../../../shared/protocol/run/rows.ts";
import type { Store, Stored } from "./store.ts";
import { nextMatch } from "./watcher.ts";

const UPDATE_ATTEMPTS = 8;
/** Pass this to `onChange` to be notified of changes to every run. */
export const ANY_RUN = "*";

/** Removing a run replaces its row with a `PrunedRow`, from which other hosts learn to drop their copy. */
const StoredRow = z.union([RunRow, PrunedRow]);
const isPruned = (row: object | undefined): row is z.infer<typeof PrunedRow> => row !== undefined && "pruned" in row;

export type RunTable = {
  readonly cached: (runId: string) => RunRow | undefined;
  readonly all: () => RunRow[];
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
  /** Whether the broker has lost a row that this host has seen, as it can in a power cut. */
  readonly hasRolledBack: () => Promise<boolean>;
  /** Returns a function that removes the listener. */
  readonly onChange: (runId: string, listener: (row: RunRow) => void) => () => void;
};

export function createRunTable({ nc, workflow }: Store): RunTable {
  const rows = new Map<string, Stored<RunRow>>();
  const unfinished = new Set<string>();
  const changes = new EventEmitter<Record<string, [RunRow]>>().setMaxListeners(0);
  let readThrough = 0;
  let newest = 0;

  const remember = (value: RunRow, revision: number): RunRow => {
    if (revision <= (rows.get(value.runId)?.revision ?? 0)) return value;
    newest = Math.max(newest, revision);
    rows.set(value.runId, { value, revision });
    if (value.end === undefined) unfinished.add(value.runId);
    else unfinished.delete(value.runId);
    for (const event of [value.runId, ANY_RUN]) changes.emit(event, value);
    return value;
  };
  const forget = (runId: string): void => [rows, unfinished].forEach((index) => index.delete(runId));
  const read = async (runId: string): Promise<Stored<RunRow> | undefined> => {
    const found = await workflow.read(workflowKey.state(runId), StoredRow);
    if (found === undefined || isPruned(found.value)) return undefined;
    return { value: remember(found.value, found.revision), revision: found.revision };
  };
  const write = async (row: RunRow, revision: number): Promise<RunRow> =>
    remember(row, await workflow.write(workflowKey.state(row.runId), row, revision));

  return {
    cached: (runId) => rows.get(runId)?.value,
    all: () => Array.from(rows.values(), ({ value }) => value),
    unfinished: () => unfinished.size,
    read: async (runId) => (await read(runId))?.value,
    create: async (row) => void (await write(row, 0)),
    update: async (runId, change) => {
      // The cached row is usually current, and the compare-and-set detects when it is not.
      // If `change` declines the cached row, no write would detect that, so the row is read from the leader.
      let cached = rows.get(runId);
      return retryOnConflict(UPDATE_ATTEMPTS, async () => {
        const found = cached !== undefined && change(cached.value) !== undefined ? cached : await read(runId);
        cached = undefined;
        if (found === undefined) throw runNotFound(runId);
        const fields = change(found.value);
        return fields && write({ ...found.value, ...fields }, found.revision);
      });
    },
    remove: (runId) =>
      retryOnConflict(UPDATE_ATTEMPTS, async () => {
        const found = await read(runId);
        if (found !== undefined) await workflow.write(workflowKey.state(runId), { pruned: runId }, found.revision);
        forget(runId);
      }),
    catchUp: async () => {
      const request = { filter: workflowKey.states, cursor: readThrough + 1, limit: 500 };
      for await (const { seq, data } of allRows(nc, workflow.name, request)) {
        // A row that a newer version wrote is left to the hosts that can read it.
        const row = StoredRow.safeParse(parseJson(data)).data;
        if (isPruned(row)) forget(row.pruned);
        else if (row !== undefined) remember(row, seq);
        readThrough = Math.max(readThrough, seq);
      }
      return workflow.watch(workflowKey.states, readThrough);
    },
    hasRolledBack: async () =>
      newest > 0 && (await nextMatch(nc, workflow.watch(workflowKey.states, newest - 1))) === undefined,
    onChange: (runId, listener) => {
      changes.on(runId, listener);
      return () => void changes.off(runId, listener);
    },
  };
}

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
