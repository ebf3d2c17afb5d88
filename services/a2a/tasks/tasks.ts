/**
 * Reads and cancels a task.
 *
 * Invariant: a task's request or run decides its state. The exception is a task that is cancelled while its agent waits
 * for input, because no request is open then.
 */
import { TaskNotCancelableError, TaskNotFoundError } from "@a2a-js/sdk/errors";
import { isCode, retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import type { A2aTask } from "../../../shared/requests/contract/a2a-tasks.ts";
import type { RequestStatus } from "../../../shared/requests/contract/status.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { type CallContext, withRetries } from "./context.ts";
import { type Progress, type Snapshot, hasEnded } from "./progress.ts";
import { progressOfRequest } from "./requests.ts";
import { latestRun, progressOfRun } from "./runs.ts";
import { moveToSuccessor } from "./successor.ts";
import { findTask, ignoreNotFound, putTask } from "./task-store.ts";

export const WRITE_ATTEMPTS = 8;

async function progressOf(context: CallContext, task: A2aTask): Promise<Progress> {
  const { work, end } = task;
  if (task.erasedAt !== undefined) return { state: "cancelled", at: task.erasedAt, text: "The task has been erased." };
  const isCancelled = end?.state === "cancelled";
  if ("runId" in work) return isCancelled ? end : withRetries(() => progressOfRun(context, task, work));
  const reading = context.session.requests.get(work.requestId).status();
  if (isCancelled) return { ...end, successor: (await reading.catch(ignoreNotFound))?.retriedAs };
  return progressOfRequest(task, await reading);
}

/** Returns `undefined` also if the space no longer has the task's request or run. */
export async function findSnapshot(context: CallContext, id: string): Promise<Snapshot | undefined> {
  const stored = await findTask(context, id);
  const progress = stored && (await progressOf(context, stored.task).catch(ignoreNotFound));
  if (stored === undefined || progress === undefined) return undefined;
  const { state, at, successor } = progress;
  if (successor !== undefined && (await moveToSuccessor(context, stored, successor))) return findSnapshot(context, id);
  // With the end stored, a listing need not read the request or the run.
  if (hasEnded(state) && stored.task.end === undefined)
    await unlessConflict(putTask(context, { ...stored.task, end: { state, at } }, stored.revision));
  return { ...stored, progress };
}

/**
 * Stores the end of a task whose request has been answered, without reading either again. Returns undefined for any other
 * result, and if the task has changed meanwhile.
 */
export async function completeTask(
  context: CallContext,
  { task, revision }: Snapshot,
  result: RequestStatus,
): Promise<Snapshot | undefined> {
  const progress = progressOfRequest(task, result);
  const { state, at } = progress;
  if (state !== "completed") return undefined;
  try {
    return { ...(await putTask(context, { ...task, end: { state, at } }, revision)), progress };
  } catch (thrown) {
    // The second code is for an erased task.
    if (isCode(thrown, ErrorCode.Conflict) || isCode(thrown, ErrorCode.BadRequest)) return undefined;
    throw thrown;
  }
}

export async function readSnapshot(context: CallContext, id: string): Promise<Snapshot> {
  const snapshot = await findSnapshot(context, id);
  if (snapshot === undefined) throw new TaskNotFoundError("you have no such task here, or its result is gone");
  return snapshot;
}

export async function cancelTask(context: CallContext, id: string): Promise<Snapshot> {
  await retryOnConflict(WRITE_ATTEMPTS, async () => {
    const { task, revision, progress } = await readSnapshot(context, id);
    const { work } = task;
    if (hasEnded(progress.state)) return;
    if ("runId" in work) await withRetries(() => cancelRun(context, work.runId));
    else if ((await context.session.requests.get(work.requestId).cancel()).state === "needs-input")
      await putTask(context, { ...task, end: { state: "cancelled", at: Date.now() } }, revision);
  });
  const snapshot = await readSnapshot(context, id);
  const { state } = snapshot.progress;
  if (state !== "cancelled") throw new TaskNotCancelableError(`the task was not cancelled; its state is ${state}`);
  return snapshot;
}

async function cancelRun(context: CallContext, runId: string): Promise<void> {
  try {
    await runsOf(context.session).cancel((await latestRun(context, runId)).runId, "cancelled by its A2A caller");
  } catch (thrown) {
    // The run has ended meanwhile.
    if (!isCode(thrown, ErrorCode.FailedPrecondition)) throw thrown;
  }
}
