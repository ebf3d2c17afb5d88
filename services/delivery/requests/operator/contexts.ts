/**
 * Translates between an A2A context's id and its requests. A request stores only a digest of that id, as its thread, so
 * both directions read the A2A tasks. Nothing here holds on to an id, which may have to be erased.
 */
import { LRUCache } from "lru-cache";
import { bucketOf, parseStored } from "../../../../shared/core/broker/storage/bucket.ts";
import { type PageRequest, directPage } from "../../../../shared/core/broker/storage/pages.ts";
import { isKvTombstone, isPruned } from "../../../../shared/core/broker/storage/stored-headers.ts";
import { digestOf } from "../../../../shared/core/contract/canonical.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { recordFilter } from "../../../../shared/endpoints/rows/record-kinds.ts";
import { isRunActor, runActor } from "../../../../shared/identity/rows/runs.ts";
import { type A2aTask, a2aThread, isA2aThread } from "../../../../shared/requests/contract/a2a-tasks.ts";
import { A2aTaskRow, type RequestRow, a2aTaskKey, a2aTasksOf } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";

const PAGE_ROWS = 256;
const NEARBY_ROWS = 64;
const MAX_SEARCHES = 32;

type Start = Pick<PageRequest, "fromSeq" | "startTimeMs">;

/** What the tasks of one context have, as far as they have been read. */
type Search = { fromSeq: number; readonly threads: Set<string>; readonly runActors: Set<string> };

/** Returns undefined if the time ran out. A later matcher for the same id continues where this one stopped. */
export type ContextMatcher = (request: RequestRow) => Promise<boolean | undefined>;
/** `stopAt` is a value of `performance.now()`. */
export type ContextMatchers = (contextId: string, stopAt: number) => ContextMatcher;

export function createContextMatchers(context: RequestContext): ContextMatchers {
  const searches = new LRUCache<string, Search>({ max: MAX_SEARCHES });
  const catchUp = async (contextId: string, stopAt: number): Promise<Search | undefined> => {
    const search = searches.get(digestOf(contextId)) ?? { fromSeq: 1, threads: new Set(), runActors: new Set() };
    searches.set(digestOf(contextId), search);
    for await (const { seq, task } of readTasks(context, recordFilter("a2atask"), { fromSeq: search.fromSeq })) {
      if (task.contextId === contextId) {
        if ("runId" in task.work) search.runActors.add(runActor(task.work.runId));
        else search.threads.add(a2aThread(task.publication, contextId));
      }
      search.fromSeq = seq + 1;
      if (performance.now() > stopAt) return undefined;
    }
    return search;
  };
  return (contextId, stopAt) => {
    let reading: Promise<Search | undefined> | undefined;
    return async ({ thread = "", publication, sender, erasedAt }) => {
      if (erasedAt !== undefined) return false;
      if (publication !== undefined) return thread === a2aThread(publication, contextId);
      // A request does not name a publication that was made with `--local`, nor one of a workflow.
      if (!isA2aThread(thread) && !isRunActor(sender.actor)) return false;
      const search = await (reading ??= catchUp(contextId, stopAt));
      return search && (search.threads.has(thread) || search.runActors.has(sender.actor));
    };
  };
}

/** Returns undefined unless the request's thread is that of an A2A context, and a task of it is found. */
export async function contextIdOf(context: RequestContext, request: RequestRow): Promise<string | undefined> {
  const { thread = "", sender, createdAt, end, erasedAt } = request;
  if (erasedAt !== undefined || !isA2aThread(thread)) return undefined;
  const isOfThread = (task: A2aTask): boolean => a2aThread(task.publication, task.contextId) === thread;
  // A task is stored just after its request is sent, and again when its caller sees the end.
  for (const startTimeMs of end === undefined ? [createdAt] : [end.at, createdAt]) {
    let count = 0;
    for await (const { task } of readTasks(context, a2aTasksOf(sender), { startTimeMs }, NEARBY_ROWS)) {
      if (isOfThread(task)) return task.contextId;
      if ((count += 1) === NEARBY_ROWS) break;
    }
  }
  const id = (await context.taskListings(sender))?.taskIdOfThread(thread);
  if (id === undefined) return undefined;
  const task = (await bucketOf(context, "records").read(a2aTaskKey(sender, id), A2aTaskRow))?.value.task;
  return task !== undefined && isOfThread(task) ? task.contextId : undefined;
}

async function* readTasks(
  context: RequestContext,
  keys: string,
  first: Start,
  batch = PAGE_ROWS,
): AsyncGenerator<{ readonly seq: number; readonly task: A2aTask }> {
  const records = bucketOf(context, "records");
  for (let start: Start | undefined = first; start !== undefined;) {
    const request: PageRequest = { ...start, filter: records.subject(keys), batch };
    const { messages, nextSeq } = await directPage(context.store, records.stream, request);
    for (const { subject, seq, headers, data } of messages) {
      if (!isKvTombstone(headers) && !isPruned(headers))
        yield { seq, task: parseStored(subject, A2aTaskRow, parseJson(data)).task };
    }
    start = nextSeq === undefined ? undefined : { fromSeq: nextSeq };
  }
}
