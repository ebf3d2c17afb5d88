/** Tells the issue that a task came from how the task ends, in one comment that is updated in place. */
import type { Quote } from "../lib/comment.ts";
import { asStepError } from "../lib/errors.ts";
import { firstLineOf } from "../lib/text.ts";
import { comment } from "./forge.ts";
import type { Issue, Task } from "./input.ts";
import type { Result } from "./job.ts";

/** The workflow fills this in as it goes. It is read when the run ends, even after a cancellation. */
export type IssueReport = {
  readonly issue: Issue | null;
  /** What the task delivered. While a pull request is followed, this is the result of opening it. */
  result: Result | null;
  /** What failed the run after its agents began to start. */
  error: unknown;
};

type Ending = "completed" | "failed" | "cancelled";

/** The user's own decisions address them, as in "you declined the change", but other people read the issue. */
const LEADING_YOU = /^you /;

export function reportToIssue({ issue }: Task): IssueReport {
  const report: IssueReport = { issue, result: null, error: null };
  if (issue !== null) {
    cotal.defer((ending) => tellEnding(issue, report, ending), { name: "report", timeout: "1h" });
  }
  return report;
}

/** Reports a pull request at once, because the run may follow it for days. */
export async function reportPullRequest(report: IssueReport, result: Result): Promise<void> {
  report.result = result;
  if (report.issue !== null) await tellIssue(report.issue, describeResult(result));
}

function tellIssue(issue: Issue, text: string, quotes: readonly Quote[] = []): Promise<void> {
  return comment(issue, "outcome", `${text}\n\nDetails: \`cotal run show ${run().id}\``, quotes);
}

function tellEnding(issue: Issue, { result, error }: IssueReport, ending: Ending): Promise<void> {
  if (ending === "completed" && result !== null) return tellIssue(issue, describeResult(result));
  const link = result?.url === undefined ? "" : `\n\nPull request: ${result.url}`;
  if (ending === "cancelled") return tellIssue(issue, `The task was cancelled.${link}`);
  if (error === null) return tellIssue(issue, `The task failed.${link}`);
  // The other lines can have test output, and the issue may be public.
  const reason = firstLineOf(asStepError(error).message, 2000);
  const outcome = LEADING_YOU.test(reason) ? "The task has ended." : "The task failed.";
  return tellIssue(issue, `${outcome}${link}`, [{ title: "Reason", text: reason.replace(LEADING_YOU, "a person ") }]);
}

function describeResult(result: Result): string {
  if (result.accepted === true) return "A person accepted the coder's answer. Nothing was changed.";
  const outcome = result.landed
    ? `The change landed as ${result.commit}${describeDestination(result)}`
    : `The coder has finished, and you decide on the merge: ${result.url ?? result.detail}`;
  if (result.unmergedBranch !== undefined)
    return `${outcome}\n\nIt may lack the coder's last commit, and was not tested.`;
  return `${outcome}\n\nTests of the change: ${result.tests ?? "not run"}.`;
}

function describeDestination({ url, pushed }: Result): string {
  if (url !== undefined) return `, through ${url}`;
  return pushed === undefined ? ", but was not pushed." : ` on ${pushed.branch}.`;
}
