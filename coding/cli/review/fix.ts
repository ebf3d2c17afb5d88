/** `cotal review --fix`: turns what a review found into a task of `cotal do`. */
import { describeEvidence } from "../../contract/evidence-text.ts";
import { isOpen, outcomeOf } from "../../contract/review-text.ts";
import { ChangeRef } from "../../contract/workspace.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";
import type { TaskOptions } from "../task/task.ts";
import { type Subject, describeSubject } from "./prepare.ts";
import type { Reviewed } from "./report.ts";

/** The whole task must stay below `MAX_TASK_LENGTH`. */
const MAX_PART_LENGTH = 3000;

/** Throws before the review is paid for if a fix could not be delivered, or would not be safe. */
export function assertFixable({ commits, pull }: Subject, isTrusted: boolean): void {
  const refuse = (problem: string, next: string): Error =>
    notExecuted(ErrorCode.FailedPrecondition, `--fix ${problem}`, `${next}, or omit --fix`);
  if (commits?.isHead === false)
    throw refuse("works only on the commit that is checked out", "commit your work and switch to its branch");
  if (pull?.isOpen === false) throw refuse("needs an open pull request", "reopen it");
  if (pull !== undefined && pull.branch === undefined)
    throw refuse("cannot push to a pull request from a fork", "check it out and review that branch");
  if (pull?.isOwn === false && !isTrusted)
    throw refuse(
      "would run someone else's code with the coder's model key",
      "read that code and add --trust --sandbox",
    );
}

/** Returns undefined if the review gives a coder nothing to do. */
export function fixTask(
  subject: Subject,
  { passed, change, review }: Reviewed,
  runId: string,
): { readonly text: string; readonly options: TaskOptions } | undefined {
  const isRefused = review !== null && outcomeOf(review) === "changes-requested";
  if (review === null || review.reviewed === false || (passed && !isRefused)) return undefined;
  const { after, byName } = change.evidence?.tests ?? {};
  const evidence = describeEvidence(change.evidence && { ...change.evidence, message: undefined }, undefined);
  const text = [
    `Fix what the review of ${describeSubject(subject)} found`,
    `The reviewed change is: git diff ${change.base} ${change.commit}`,
    keepStart(evidence.join("\n"), MAX_PART_LENGTH, "…"),
    after?.status === "failed"
      ? `The tests print:\n${keepEnd(byName?.output ?? after.output, MAX_PART_LENGTH, "…")}`
      : "",
    isRefused ? `The reviewer says: ${keepStart(review.feedback, MAX_PART_LENGTH, "…")}` : "",
  ]
    .filter((part) => part !== "")
    .join("\n\n");

  const findings = (review.findings ?? []).filter(isOpen);
  const { pull } = subject;
  if (pull === undefined) return { text, options: { attempts: 1, fix: { findings } } };
  const task = `The pull request whose title is ${JSON.stringify(pull.title)}`;
  const earlier = { run: runId, task, conversation: "", change: ChangeRef.parse(change) };
  const options = { attempts: 1, pr: true, fix: { findings, earlier } };
  return { text, options: pull.isOwn ? options : { ...options, untrusted: "accepted" } };
}
