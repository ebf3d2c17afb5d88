/** Lists runs, newest first. Any host can answer, whichever one drives them. */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { FROM_NOW, changesCursor, isChangesCursor } from "../../../shared/workflows/contract/changes.ts";
import type { ListArgs, RunPage, RunState } from "../../../shared/workflows/contract/shapes.ts";
import { type RunRow, keepsRetrying, summariseRun } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { waitsForAnswer } from "../effects/checkpoint.ts";
import { type RunPosition, type RunTraits, newestFirst, traitsOf, withFailedCleanUps } from "../store/run-index.ts";
import type { RunTable } from "../store/run-table.ts";
import { accessOf, isOperator } from "./access.ts";
import { listChanges } from "./changes.ts";

const DEFAULT_PAGE = 50;
const READ_CONCURRENCY = 16;
const OPEN_STATES: ReadonlySet<RunState> = new Set(["running", "waiting", "paused"]);

/** Sorts by creation time, and is unique. */
const cursorOf = ({ createdAt, runId }: RunPosition): string => `${String(createdAt).padStart(16, "0")}.${runId}`;

export async function listRuns(host: HostContext, caller: Caller, args: ListArgs): Promise<RunPage> {
  const { states, name = "", schedule, createdAfter = -1, limit = DEFAULT_PAGE, cursor } = args;
  const { table } = host;
  const [maySee, changes] = await Promise.all([accessOf(host, caller, "review"), table.catchUp()]);
  const search = args.search?.toLowerCase() ?? "";
  // The operator may not read tasks, and a search would reveal them.
  const textsOf = (row: RunRow): string[] => [row.name, isOperator(host, caller) ? "" : (row.task ?? "")];
  const hasWantedTraits = (run: RunTraits): boolean =>
    maySee(run.startedBy, run.starterUid) &&
    run.name.includes(name) &&
    (schedule === undefined || run.schedule === schedule) &&
    (states?.includes(run.state) ?? true) &&
    !(run.state === "completed" && !run.hasError && args.exceptPrograms?.includes(run.programHash) === true);
  const isMatch = (row: RunRow): boolean =>
    hasWantedTraits(traitsOf(row)) &&
    row.createdAt > createdAfter &&
    textsOf(row).some((text) => text.toLowerCase().includes(search)) &&
    (args.stuck !== true || row.paused !== undefined || keepsRetrying(row));
  // No run can match, so the caller only wants the current cursor.
  if (isChangesCursor(cursor) && createdAfter === FROM_NOW.createdAfter)
    return { runs: [], total: 0, cursor: changesCursor(changes.after) };
  if (isChangesCursor(cursor)) return listChanges(host, cursor, limit, isMatch);

  const query = { isMatch, hasWantedTraits, createdAfter, limit, cursor };
  if (args.stuck === true) {
    const asking = table.open().filter((row) => maySee(row.startedBy, row.starterUid) && waitsForAnswer(host, row));
    const unclean = withFailedCleanUps(table.indexed(), host.now()).filter(({ traits }) =>
      maySee(traits.startedBy, traits.starterUid),
    );
    const newest = unclean.slice(0, limit).map(({ runId }) => runId);
    const failedCleanUps = unclean.length === 0 ? undefined : { total: unclean.length, newest };
    return { ...(await pageFromRows(table.open(), query)), failedCleanUps, unanswered: asking.length || undefined };
  }
  const isOpenOnly = states?.every((state) => OPEN_STATES.has(state)) === true;
  if (isOpenOnly) return pageFromRows(table.open(), query);
  // The index does not have the texts of tasks.
  return search === "" ? pageFromIndex(table, query) : pageFromRows(table.stored(), query);
}

type Query = {
  readonly isMatch: (row: RunRow) => boolean;
  readonly hasWantedTraits: (run: RunTraits) => boolean;
  readonly createdAfter: number;
  readonly limit: number;
  readonly cursor: string | undefined;
};

const isAfterCursor = (run: RunPosition, { cursor }: Query): boolean => cursor === undefined || cursorOf(run) < cursor;

/** `sorted` has one run more than the limit if there is another page. */
function nextCursor(sorted: readonly RunPosition[], { limit }: Query): string | undefined {
  const last = sorted.length > limit ? sorted[limit - 1] : undefined;
  return last && cursorOf(last);
}

async function pageFromRows(rows: Iterable<RunRow> | AsyncIterable<RunRow>, query: Query): Promise<RunPage> {
  const { isMatch, limit } = query;
  let newest: RunRow[] = [];
  let total = 0;
  for await (const row of rows) {
    if (!isMatch(row)) continue;
    total += 1;
    if (!isAfterCursor(row, query)) continue;
    if (newest.push(row) > 2 * limit) newest = newest.toSorted(newestFirst).slice(0, limit + 1);
  }
  newest = newest.toSorted(newestFirst);
  return { runs: newest.slice(0, limit).map(summariseRun), total, cursor: nextCursor(newest, query) };
}

/** Reads only the rows on the page. */
async function pageFromIndex(table: RunTable, query: Query): Promise<RunPage> {
  const { isMatch, hasWantedTraits, createdAfter, limit } = query;
  await table.forgetPruned();
  const open = table.open().filter(isMatch);
  let total = open.length;
  const finished: RunPosition[] = [];
  const verdicts = new Map<RunTraits, boolean>();
  for (const run of table.indexed()) {
    if (run.createdAt <= createdAfter) break;
    if (!verdicts.has(run.traits)) verdicts.set(run.traits, hasWantedTraits(run.traits));
    if (verdicts.get(run.traits) === false) continue;
    total += 1;
    if (finished.length <= limit && isAfterCursor(run, query)) finished.push(run);
  }
  const newest = [...open.filter((row) => isAfterCursor(row, query)), ...finished].toSorted(newestFirst);
  const readRow = async ({ runId }: RunPosition) => table.cached(runId) ?? table.read(runId);
  const rows = await mapConcurrent(newest.slice(0, limit), READ_CONCURRENCY, readRow);
  // A run may have been pruned or have changed its state during the reads.
  const runs = rows.filter((row) => row !== undefined).filter(isMatch);
  return {
    runs: runs.map(summariseRun),
    total: total - (rows.length - runs.length),
    cursor: nextCursor(newest, query),
  };
}
