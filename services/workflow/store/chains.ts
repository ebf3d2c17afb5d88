/**
 * Follows a chain: a run and the runs that continue it, one after another. The id of each later run is the first run's
 * id, a hyphen and a hash, so the chain can be followed although some of its runs have been pruned.
 */
import { type RunRow, summariseRun } from "../../../shared/protocol/run/rows.ts";
import type { RunSummary } from "../../../shared/protocol/run/shapes.ts";
import type { RunTable } from "./run-table.ts";

export const chainOf = (runId: string): string => runId.split("-")[0] ?? runId;

/** Returns the latest run of a run's chain, or `undefined` if that has been pruned. */
export async function latestRun(table: RunTable, runId: string): Promise<RunRow | undefined> {
  let row = await table.read(runId);
  if (row !== undefined && row.end?.continuedAs === undefined) return row;
  const chain = chainOf(runId);
  for (const other of table.all()) {
    if (chainOf(other.runId) !== chain || other.createdAt <= (row?.createdAt ?? -1)) continue;
    // A run belongs to the chain only once the previous one has ended by naming it.
    const previous = other.continuedFrom === undefined ? undefined : table.cached(other.continuedFrom);
    if (previous === undefined ? other.end?.abandoned !== true : previous.end?.continuedAs === other.runId) row = other;
  }
  row &&= await table.read(row.runId);
  while (row?.end?.continuedAs !== undefined) row = await table.read(row.end.continuedAs);
  return row;
}

/** Summarises a run with the state of the latest run of its chain, so that continuing does not look like the end. */
export function summariseChain(table: RunTable, row: RunRow, latest: RunRow = row): RunSummary {
  const own = summariseRun(row);
  if (own.continuedAs === undefined) return own;
  const { state, endedAt, error, cancelledBy } = summariseRun(latest);
  const continuedAs = table.cached(own.continuedAs) === undefined && latest !== row ? latest.runId : own.continuedAs;
  return { ...own, state, endedAt, error, cancelledBy, continuedAs };
}
