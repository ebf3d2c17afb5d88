/** Turns the coder's answer into the message of the task's commit. */
import { closedIssues, withoutClosing } from "../../contract/forge-text.ts";
import type { Task } from "./input.ts";

const MAX_MESSAGE_LENGTH = 10_000;
/** A last paragraph of lines such as "Signed-off-by: Ada <ada@example.com>". */
const ENDS_WITH_TRAILERS = /\n\n(?:[\w-]+: .+\n?)+$/;
/** A whole answer between two lines such as "```text" and "```". */
const CODE_FENCE = /^(?:`{3,}|~{3,})[\w-]*\s*\n([^]*)\n\s*(?:`{3,}|~{3,})$/;

/** If the answer is empty or too long, the message is the task's own. */
export function commitMessageOf(task: Task, answer: string, coderName: string): string {
  const written = (CODE_FENCE.exec(answer.trim())?.[1] ?? answer).trim();
  const isUsable = written !== "" && written.length <= MAX_MESSAGE_LENGTH;
  const ownIssues = ownIssuesOf(task);
  let message = withoutClosing(isUsable ? written : task.commitMessage, ownIssues);
  // A plan's pull request closes no issue, because it may lack some of the tasks. So the commit of each task does.
  for (const issue of task.partOfPlan === null ? [] : ownIssues) {
    if (!closedIssues(message).includes(issue)) message = withTrailer(message, `Closes: ${issue}`);
  }
  return withTrailer(message, `Assisted-by: ${coderName}`);
}

/** The issue that the task came from, or else those that the user's own words close, as in "Fix #1". */
function ownIssuesOf({ issue, partOfPlan, commitMessage }: Task): string[] {
  const number = issue?.number ?? partOfPlan?.issue;
  return number === undefined ? closedIssues(commitMessage) : [`#${number}`];
}

function withTrailer(message: string, trailer: string): string {
  if (message.split("\n").includes(trailer)) return message;
  return `${message}${ENDS_WITH_TRAILERS.test(message) ? "\n" : "\n\n"}${trailer}`;
}
