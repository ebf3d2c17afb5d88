/** Finds the id of a request's A2A context. A request stores only a digest of it, as its thread, so this reads the A2A tasks. */
import { bucketOf, parseStored } from "../../../../shared/core/broker/storage/bucket.ts";
import { type PageRequest, directPage } from "../../../../shared/core/broker/storage/pages.ts";
import { isKvTombstone, isPruned } from "../../../../shared/core/broker/storage/stored-headers.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { type A2aTask, a2aThread, isA2aThread } from "../../../../shared/requests/contract/a2a-tasks.ts";
import { A2aTaskRow, type RequestRow, a2aTaskKey, a2aTasksOf } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";

const PAGE_ROWS = 256;
const NEARBY_ROWS = 64;

type Start = Pick<PageRequest, "fromSeq" | "startTimeMs">;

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
