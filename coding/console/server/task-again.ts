/** Gives an earlier task's input other text. */
import type { Author } from "../../../shared/workflows/contract/forge-events.ts";
import { commitMessage, parseTask } from "../../cli/task/task.ts";
import type { TaskInput } from "../../contract/task.ts";

const SCRIPTED = "[scripted] ";

/** A text field changes line endings. */
const normalised = (text: string): string => text.replaceAll(/\r\n?/g, "\n").trim();

/** Keeps the options, but not the commit message, issue, plan and author, which belong to the earlier text. */
export function withTaskText(input: TaskInput, text: string, author: Author | undefined): TaskInput {
  if (normalised(text) === normalised(input.task)) return input;
  const task = parseTask(normalised(text));
  const { issue: _issue, event: _event, partOfPlan: _plan, author: _author, ...options } = input;
  const prefix = input.commitMessage.startsWith(SCRIPTED) ? SCRIPTED : "";
  // A trigger adds someone else's words to its task. In a commit message, those could close any issue.
  const isOwnText = input.commitMessage === commitMessage(prefix + input.task);
  const [firstLine = ""] = task.split("\n", 1);
  const message = commitMessage(prefix + (isOwnText ? task : firstLine));
  return { ...options, task, commitMessage: message, ...(author && input["author"] !== undefined && { author }) };
}
