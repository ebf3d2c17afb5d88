/** Stores A2A tasks for their callers. A later actor of the same name does not get them. */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import {
  A2A_TASK_LIMITS,
  type A2aTaskArgs,
  type A2aTaskPage,
  type StoredA2aTask,
} from "../../../shared/requests/contract/a2a-tasks.ts";
import { A2aTaskRow, type Sender, a2aTaskKey, a2aTaskTtlSeconds } from "../../../shared/requests/rows.ts";
import type { RequestContext } from "./context.ts";
import { confirmPublication } from "./health/publications.ts";

export async function handleA2aTask(
  context: RequestContext,
  args: A2aTaskArgs,
  sender: Sender,
): Promise<StoredA2aTask | A2aTaskPage> {
  if (args.op === "task-list") {
    if (args.query === undefined) throw badRequest("task-list needs a query", "upgrade the A2A server");
    return { tasks: [], listing: (await context.taskListings(sender))?.list(args.query) ?? null };
  }
  const records = bucketOf(context, "records");
  const key = a2aTaskKey(sender, args.op === "task-get" ? args.id : args.task.id);
  const stored = await records.read(key, A2aTaskRow);
  const own = stored?.value.sender.uid === sender.uid ? stored : undefined;
  if (args.op === "task-get") {
    if (own === undefined)
      throw notExecuted(ErrorCode.NotFound, "this actor has no such A2A task", "use the actor that started it");
    return { task: own.value.task, revision: own.revision };
  }

  const { task } = args;
  if (encodeJson(task).length > A2A_TASK_LIMITS.bytes) throw badRequest("the A2A task is too large", "start a new one");
  if (own?.value.task.erasedAt !== undefined) throw badRequest("the A2A task has been erased", "start a new one");
  if (own?.revision !== args.revision)
    throw notExecuted(ErrorCode.Conflict, "the A2A task has changed", "read it again");
  const row: A2aTaskRow = { v: 1, sender, task };
  const revision = await records.put(key, row, { ifRevision: stored?.revision, ttlSeconds: a2aTaskTtlSeconds(row) });
  const hasRunEnded = "runId" in task.work && task.end !== undefined && own?.value.task.end === undefined;
  if (hasRunEnded && (await confirmPublication(context, task.publication, sender, "workflow")) !== undefined)
    context.telemetry.onWorkflowTaskEnded(task);
  return { task, revision };
}
