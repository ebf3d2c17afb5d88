/** Reads a task from its server. */
import { type Task, TaskState } from "@a2a-js/sdk";
import type { RequestOptions } from "@a2a-js/sdk/client";
import { TaskNotFoundError } from "@a2a-js/sdk/errors";
import { saysOnlyCompleted } from "./answer/task-view.ts";
import type { ServerAccess } from "./frameworks/framework.ts";
import type { Connected } from "./interfaces.ts";
import { textIn } from "./wire/parts.ts";

/** Returns undefined if the server does not have the task. */
export async function readStoredTask(
  { calls, dialect }: Connected,
  id: string,
  options: RequestOptions,
  server: ServerAccess,
): Promise<Task | undefined> {
  if (dialect.isStreamOnly) return undefined;
  const read = async (historyLength?: number): Promise<Task> => {
    const task = await calls.getTask({ tenant: "", id, historyLength }, options);
    return dialect.correctStoredTask({ ...task, id }, server);
  };
  try {
    // The history has the files that were sent, so all of it is read only if the answer must be there.
    const task = await read(1);
    return hasAnswerOnlyInHistory(task) ? await read() : task;
  } catch (error) {
    if (error instanceof TaskNotFoundError) return undefined;
    throw error;
  }
}

function hasAnswerOnlyInHistory({ status, artifacts, history }: Task): boolean {
  if (status?.state !== TaskState.TASK_STATE_COMPLETED || artifacts.length > 0 || history.length !== 1) return false;
  const parts = status.message?.parts ?? [];
  return parts.length === 0 || saysOnlyCompleted(textIn(parts));
}
