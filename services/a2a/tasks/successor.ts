/** Moves a task on to the retry of its request, or to the fork of its failed run. */
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import type { StoredA2aTask } from "../../../shared/requests/contract/a2a-tasks.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { type CallContext, withRetries } from "./context.ts";
import { ignoreNotFound, putTask } from "./task-store.ts";

/**
 * Returns false if the space does not have the successor. Otherwise the stored task has changed, by this call or by
 * another, and must be read again.
 */
export async function moveToSuccessor(
  context: CallContext,
  { task, revision }: StoredA2aTask,
  id: string,
): Promise<boolean> {
  const { session } = context;
  const isRun = "runId" in task.work;
  const read = (): Promise<object> =>
    isRun ? withRetries(() => runsOf(session).get(id)) : session.requests.get(id).status();
  if ((await read().catch(ignoreNotFound)) === undefined) return false;
  const { end: _end, ...open } = task;
  const work = isRun ? { ...task.work, runId: id } : { requestId: id };
  await unlessConflict(putTask(context, { ...open, work, lastMessageAt: Date.now() }, revision));
  return true;
}
