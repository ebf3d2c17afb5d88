/** The text of a task for `cotal do`. */
import { UsageError } from "../../core/exit.ts";

/** The task must fit in a commit message, and in the reviewer's prompt. */
const MAX_TASK_LENGTH = 10_000;
const MAX_SUBJECT_LENGTH = 72;

export function parseTask(text: string): string {
  const task = text.trim();
  if (task !== "" && task.length <= MAX_TASK_LENGTH) return task;
  throw new UsageError(`the task must have 1 to ${MAX_TASK_LENGTH} characters`, {
    next: "describe it in a sentence, and put long details in a committed file",
  });
}

export function commitMessage(task: string): string {
  const subject = Array.from(task.split("\n")[0] ?? "");
  if (subject.length <= MAX_SUBJECT_LENGTH) return task.replace(/\n+/, "\n\n");
  return `${subject.slice(0, MAX_SUBJECT_LENGTH - 1).join("")}…\n\n${task}`;
}
