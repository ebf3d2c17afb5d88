/**
 * Describes a review to people. The built-in workflows and the web console import this file, so it may use only the
 * workflow language.
 */
import { keepStart } from "../../shared/core/contract/shorten.ts";
import { printable } from "./printable.ts";
import type { ReviewFinding, TestTrial, Verdict } from "./review.ts";

const MAX_TEXT_LENGTH = 1000;

/** Line breaks and other control characters, with which an agent's text could pass for a line of Cotal's. */
const WHITESPACE = /[\s\p{C}]+/gu;

const ON_BASE: Readonly<Record<NonNullable<TestTrial["onBase"]>, string>> = {
  fails: "its test fails on the base too",
  passes: "its test passes on the base",
  unknown: "its test does not run on the base",
};

const TEST_RESULTS: Readonly<Record<TestTrial["result"], string>> = {
  fails: "its test fails, but may be wrong",
  passes: "its test passes",
  flaky: "its test is flaky",
  "does-not-build": "its test does not build",
  "not-run": "its test was not run",
};

const inOneLine = (text: string): string => keepStart(text.replaceAll(WHITESPACE, " ").trim(), MAX_TEXT_LENGTH, "…");

export const isBlockingOpinion = ({ status, severity }: ReviewFinding): boolean =>
  status === "opinion" && severity === "blocking";

/** Whether a finding is reproduced, and is not just a minor bug that the base has too. */
export const isBlockingBug = ({ status, severity, trial }: ReviewFinding): boolean =>
  status === "reproduced" && (severity === "blocking" || trial?.onBase !== "fails");

/** Whether a finding still counts against the change. */
export const isOpen = (finding: ReviewFinding): boolean => isBlockingBug(finding) || isBlockingOpinion(finding);

export function findingTone(finding: ReviewFinding): "good" | "warn" | "bad" {
  if (isOpen(finding)) return "bad";
  return finding.status === "fixed" ? "good" : "warn";
}

/** Such as `Not reproduced (its test passes)`. */
export function statusText(finding: ReviewFinding): string {
  const { status, severity, trial, decision } = finding;
  if (status === "reproduced") return reproducedText(finding);
  if (status === "not-reproduced" && decision === "withdraw") return "Withdrawn by the reviewer";
  if (status === "not-reproduced") return `Not reproduced (${TEST_RESULTS[trial?.result ?? "passes"]})`;
  if (status === "fixed") return "Reproduced, and fixed";
  if (status === "overruled") return "Reproduced, but the user overruled it";
  const opinion = severity === "blocking" ? "Blocking opinion" : "Opinion";
  return trial === undefined ? opinion : `${opinion} (${trialText(trial)})`;
}

function reproducedText(finding: ReviewFinding): string {
  const { trial, decision } = finding;
  if (trial?.onBase === undefined) return "REPRODUCED";
  const label = isBlockingBug(finding) ? "REPRODUCED" : "Minor, older bug";
  const doubt = decision === "none" ? "; the reviewer did not confirm that the test is right" : "";
  return `${label} (${ON_BASE[trial.onBase]}${doubt})`;
}

/** Such as `its test is flaky`. */
function trialText({ result, reason }: TestTrial): string {
  return reason === undefined ? TEST_RESULTS[result] : `${TEST_RESULTS[result]}: ${inOneLine(reason)}`;
}

/** One line, such as `Opinion: src/sum.js:3: The name is unclear.` */
export const findingLine = (finding: ReviewFinding): string => `${findingTitle(finding)}: ${inOneLine(finding.text)}`;

/** Such as `Opinion: src/sum.js:3`. */
export function findingTitle(finding: ReviewFinding): string {
  const { file, line } = finding;
  const location = file === undefined ? "" : `: ${printable(file)}${line === undefined ? "" : `:${line}`}`;
  return `${statusText(finding)}${location}`;
}

/** What the review amounts to. A finding's test outweighs the reviewer's own conclusion, in both directions. */
export function outcomeOf({ approved, reviewed, findings = [] }: Verdict): keyof typeof OUTCOMES {
  if (reviewed === false) return "not-reviewed";
  if (findings.some((finding) => isOpen(finding))) return "changes-requested";
  if (approved) return "approved";
  const isSettled = findings.some(({ status }) => status === "not-reproduced" || status === "overruled");
  return isSettled ? "not-reproduced" : "changes-requested";
}

const OUTCOMES = {
  approved: "approved",
  "changes-requested": "CHANGES REQUESTED",
  "not-reproduced": "asked for changes, but no objection was upheld",
  "not-reviewed": "NOT REVIEWED",
};

export const reviewTitle = (review: Verdict): string => `Review: ${OUTCOMES[outcomeOf(review)]}.`;

export const sameProgramText = (program: string): string =>
  `The coder's own program (${printable(program)}) is the reviewer, in a new session.`;

/** What agents wrote is confined to one line each. */
export function describeReview(review: Verdict): string[] {
  const { feedback, findings = [], sameProgram } = review;
  return [
    `${reviewTitle(review)} ${inOneLine(feedback)}`.trim(),
    ...findings.map((finding) => `  ${findingLine(finding)}`),
    ...(sameProgram === undefined ? [] : [`  ${sameProgramText(sameProgram)}`]),
  ];
}
