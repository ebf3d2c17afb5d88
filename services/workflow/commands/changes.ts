/** Lists the runs that have changed since a cursor. Unlike a full listing, it reads nothing while nothing changes. */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { changesCursor, revisionOf } from "../../../shared/workflows/contract/changes.ts";
import type { RunPage, RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { RunRow, summariseRun, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";

const PAGE = 500;

export async function listChanges(
  { store }: HostContext,
  cursor: string,
  limit: number,
  isMatch: (row: RunRow) => boolean,
): Promise<RunPage> {
  let revision = revisionOf(cursor);
  if (revision === undefined) throw badRequest("the cursor is invalid", "pass the cursor of the previous page");
  const runs: RunSummary[] = [];
  const request = { filter: workflowKey.states, cursor: revision + 1, limit: PAGE };
  for await (const { seq, data } of store.workflow.rows(request)) {
    const row = RunRow.safeParse(parseJson(data)).data;
    revision = seq;
    if (row !== undefined && isMatch(row) && runs.push(summariseRun(row)) === limit) break;
  }
  return { runs, total: runs.length, cursor: changesCursor(revision) };
}
