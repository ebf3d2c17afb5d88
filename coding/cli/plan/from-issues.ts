/** `cotal do --plan --label`: turns a forge's issues into the tasks of a plan. */
import type { IssuesAnswer } from "../../contract/forge.ts";
import { dependenciesOfIssue } from "../../forge/issue-dependencies.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { assertCount } from "./checklist/items.ts";
import { type TaskSource, limitWarnings } from "./source.ts";

/** A dependency that is neither listed nor closed is kept, so that the workflow refuses the plan. */
export function sourceOfIssues({ issues, closed = [] }: IssuesAnswer, label: string): TaskSource {
  if (issues.length === 0) throw badRequest(`no open issue has the label ${label}`, "check its spelling");
  assertCount(issues.length, `the label ${label}`);
  const read = issues.map((issue) => ({ issue, ...dependenciesOfIssue(issue) }));
  const tasks = read.map(({ issue: { number, title, body }, numbers }) => ({
    id: String(number),
    text: `${title}\n\n${body}`.trim(),
    check: "",
    after: numbers.filter((each) => !closed.includes(each)).map(String),
  }));
  const doubts = read.flatMap(({ issue, unread }) =>
    unread.map((text) => `Issue ${issue.number} seems to give an order, which was not applied: ${text}`),
  );
  const met = closed.length === 0 ? [] : [`No task waits for these issues, which are closed: ${closed.join(", ")}.`];
  return { tasks, warnings: [...limitWarnings(doubts), ...limitWarnings(met)] };
}
