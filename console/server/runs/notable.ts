/** Reads the runs that the inbox has to look at when a page loads. Most runs of a busy space have simply completed. */
import type { Session } from "../../../shared/sdk/session/types.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { FROM_NOW, changesCursor } from "../../../shared/workflows/contract/changes.ts";
import { MAX_EXCEPTED_PROGRAMS, type RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { OUTCOMES } from "../application.ts";

const PAGE_RUNS = 100;
/** Reading a program takes a request, which pays only for a program with this many runs on a page. */
const FREQUENT_RUNS = 10;

type Found = { readonly runs: RunSummary[]; readonly cursor: string };

/**
 * Returns the runs in the order of their ends, and the cursor for later changes. It may leave out a run that has completed
 * without an error, if its program cannot land a change.
 */
export async function notableRuns(session: Session): Promise<Found> {
  const { cursor = changesCursor(0) } = await runsOf(session).list(FROM_NOW);
  return { runs: (await readNotable(session)).toSorted((a, b) => (a.endedAt ?? 0) - (b.endedAt ?? 0)), cursor };
}

async function readNotable(session: Session): Promise<RunSummary[]> {
  const runs = runsOf(session);
  const found: RunSummary[] = [];
  const [checked, exceptPrograms] = [new Set<string>(), [] as string[]];
  for (let cursor: string | undefined; ;) {
    const page = await runs.list({ limit: PAGE_RUNS, cursor, ...(exceptPrograms.length > 0 && { exceptPrograms }) });
    found.push(...page.runs);
    ({ cursor } = page);
    if (cursor === undefined) return found;
    for (const { runId, programHash } of page.runs) {
      if (checked.has(programHash) || exceptPrograms.length === MAX_EXCEPTED_PROGRAMS) continue;
      if (page.runs.filter((run) => run.programHash === programHash).length < FREQUENT_RUNS) continue;
      checked.add(programHash);
      // If it cannot be read, its runs are all listed, and their own checks report that.
      const source = (await runs.get(runId, { program: true }).catch(() => undefined))?.program?.source;
      if (source !== undefined && !OUTCOMES.mayLand(source)) exceptPrograms.push(programHash);
    }
  }
}
