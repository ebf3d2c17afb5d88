/**
 * Follows a chain: a run and the runs that continue it, one after another. The id of each later run is the first run's
 * id, a hyphen and a hash, so the chain can be followed although some of its runs have been pruned.
 */
import { type RunRow, chainOf, summariseRun } from "../../../shared/workflows/rows/runs.ts";
import type { RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import type { RunTable } from "./run-table.ts";

/** Following more links than this is slower than reading all rows. */
const MAX_LINKS = 64;
/** Only the newest runs of a chain can be its latest. */
const CANDIDATES = 16;

/** Returns the latest run of a run's chain, or `undefined` if that has been pruned. */
export async function latestRun(table: RunTable, runId: string): Promise<RunRow | undefined> {
  const first = await table.read(runId);
  if (first !== undefined && first.end?.continuedAs === undefined) return first;
  const found = await follow(table, (await newestOf(table, runId, table.open())) ?? first);
  return found ?? follow(table, await newestOf(table, runId, table.stored()));
}

async function newestOf(
  table: RunTable,
  runId: string,
  rows: Iterable<RunRow> | AsyncIterable<RunRow>,
): Promise<RunRow | undefined> {
  const chain = chainOf(runId);
  let newest: RunRow[] = [];
  for await (const row of rows) {
    if (chainOf(row.runId) !== chain) continue;
    newest = [...newest, row].toSorted((a, b) => b.createdAt - a.createdAt).slice(0, CANDIDATES);
  }
  for (const row of newest) {
    // A run belongs to the chain only once the previous one has ended by naming it.
    const previous = row.continuedFrom === undefined ? undefined : await table.read(row.continuedFrom);
    if (previous === undefined ? row.end?.abandoned !== true : previous.end?.continuedAs === row.runId) return row;
  }
  return undefined;
}

async function follow(table: RunTable, from: RunRow | undefined): Promise<RunRow | undefined> {
  let row = from && (await table.read(from.runId));
  for (let links = 0; row?.end?.continuedAs !== undefined; links += 1) {
    row = links < MAX_LINKS ? await table.read(row.end.continuedAs) : undefined;
  }
  return row;
}

/** Summarises a run with the state of the latest run of its chain, so that continuing does not look like the end. */
export function summariseChain(table: RunTable, row: RunRow, latest: RunRow = row): RunSummary {
  const own = summariseRun(row);
  if (own.continuedAs === undefined) return own;
  const { state, endedAt, error, cancelledBy, declined } = summariseRun(latest);
  const continuedAs = table.cached(own.continuedAs) === undefined && latest !== row ? latest.runId : own.continuedAs;
  return { ...own, state, endedAt, error, cancelledBy, declined, continuedAs };
}
