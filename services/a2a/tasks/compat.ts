/** What the A2A server does for the daemons of earlier releases. */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { type A2aTaskListing, type A2aTaskSummary, compareTasks } from "../../../shared/requests/contract/a2a-tasks.ts";
import type { CallContext } from "./context.ts";
import { type PageQuery, matchesStatus } from "./page-query.ts";
import { readTaskPage } from "./task-store.ts";
import { findSnapshot } from "./tasks.ts";

const CONCURRENCY = 4;

/** A delivery service of version 0.8.0 or earlier cannot choose a page. */
export async function listByReadingAll(
  context: CallContext,
  query: PageQuery,
): Promise<Omit<A2aTaskListing, "unchecked">> {
  const { contextId, before, limit } = query;
  const summaries = (await readSummaries(context)).filter((task) => task.contextId === (contextId ?? task.contextId));
  const found = await mapConcurrent(summaries, CONCURRENCY, async ({ id, end }) => {
    context.signal.throwIfAborted();
    // The operator may have retried a task that has ended in another way.
    const progress = end?.state === "completed" ? end : (await findSnapshot(context, id))?.progress;
    return progress !== undefined && matchesStatus(query, progress) ? [{ id, at: progress.at }] : [];
  });
  const matching = found.flat().toSorted((a, b) => compareTasks(b, a));
  const remaining = matching.filter((task) => before === undefined || compareTasks(task, before) < 0);
  return { page: remaining.slice(0, limit), hasMore: remaining.length > limit, total: matching.length };
}

async function readSummaries(context: CallContext): Promise<A2aTaskSummary[]> {
  // A task that changes during the scan appears twice.
  const byId = new Map<string, A2aTaskSummary>();
  for (let cursor: number | undefined = 1; cursor !== undefined;) {
    const page = await readTaskPage(context, cursor);
    for (const task of page.tasks) if (task.publication === context.publication.name) byId.set(task.id, task);
    cursor = page.cursor;
  }
  return [...byId.values()];
}
