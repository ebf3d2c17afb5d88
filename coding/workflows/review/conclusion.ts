/** Decides whether a reviewed change passes. A blocking opinion counts against it, unless the review is lenient. */
import { isBlockingBug, isBlockingOpinion, isOpen, outcomeOf } from "../../contract/review-text.ts";
import type { Input } from "./input.ts";

export type Conclusion = { readonly passed: boolean; readonly summary: string };

const TEST_PROBLEMS: Readonly<Record<Cotal.CheckStatus, string | null>> = {
  passed: null,
  failed: "the tests fail",
  flaky: "the tests are flaky",
  unconfirmed: "the tests are not confirmed",
  "cannot-run": "the tests cannot run",
};

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`;

export function conclude(evidence: Cotal.Evidence, verdict: Cotal.Verdict | null, input: Input): Conclusion {
  const problems = [...problemsOf(evidence, verdict), ...(input.isLenient ? [] : strictProblemsOf(verdict, input))];
  if (problems.length > 0) return { passed: false, summary: `Not passed: ${problems.join("; ")}.` };
  if (input.isScripted)
    return {
      passed: true,
      summary: "The tests passed, but no model reviewed the change: the reviewer is the scripted agent.",
    };
  const caveats = caveatsOf(evidence, verdict);
  const problem = countOlderBugs(verdict) > 0 ? "new problem" : "problem";
  const passed = `The tests passed, and no ${problem} was reproduced`;
  return {
    passed: true,
    summary: caveats.length === 0 ? `${passed}.` : `${passed}, but read ${caveats.join(" and ")}.`,
  };
}

function problemsOf({ tests, findings }: Cotal.Evidence, verdict: Cotal.Verdict | null): string[] {
  const has = (wanted: Cotal.ChangeFinding["kind"]): boolean => findings.some(({ kind }) => kind === wanted);
  const reproduced = (verdict?.findings ?? []).filter((finding) => isBlockingBug(finding)).length;
  return [
    tests?.after === undefined ? "no tests were run" : testProblem(tests.after, tests.byName),
    reproduced > 0 ? `the reviewer reproduced ${counted(reproduced, "problem")}` : null,
    has("secret") ? "the change may have a secret" : null,
    has("conflict-marker") ? "the change has conflict markers" : null,
    whyNotReviewed(verdict),
  ].flatMap((problem) => problem ?? []);
}

function testProblem({ status }: Cotal.CheckRun, byName: Cotal.TestComparison | undefined): string | null {
  if (status !== "failed" || byName === undefined) return TEST_PROBLEMS[status];
  const { result, newlyFailing, stillFailing } = byName;
  const old = `the tests fail, with ${counted(stillFailing.count, "old failure")}`;
  if (result === "no-new-failures") return `${old} and no new failures`;
  if (result === "unconfirmed") return `${old}, and are not confirmed`;
  const isNamed = result === "new-failures" && newlyFailing.count > 0;
  return isNamed ? `the tests fail, with ${counted(newlyFailing.count, "new failure")}` : TEST_PROBLEMS[status];
}

/** A refusal with an empty list of findings may be an opinion, or mean that the reviewer could not read the change. */
export const isAmbiguous = ({ approved, reviewed, findings }: Cotal.Verdict): boolean =>
  reviewed === undefined && !approved && findings?.length === 0;

function whyNotReviewed(verdict: Cotal.Verdict | null): string | null {
  if (verdict === null) return "the reviewer gave no answer";
  if (verdict.reviewed === false) return "the reviewer could not review the change";
  if (!isAmbiguous(verdict)) return null;
  return "the reviewer neither approved nor found a problem, and did not answer reviewed: true";
}

function strictProblemsOf(verdict: Cotal.Verdict | null, { isScripted }: Input): string[] {
  if (isScripted) return ["no model reviewed the change, because the reviewer is the scripted agent"];
  const opinions = countBlockingOpinions(verdict);
  return opinions > 0 ? [`the reviewer has ${counted(opinions, "blocking opinion")}`] : [];
}

/** A refusal without any blocking finding is one. */
function countBlockingOpinions(verdict: Cotal.Verdict | null): number {
  if (verdict === null || outcomeOf(verdict) !== "changes-requested") return 0;
  const { findings = [] } = verdict;
  if (!findings.some((finding) => isOpen(finding))) return 1;
  return findings.filter((finding) => isBlockingOpinion(finding)).length;
}

function countOlderBugs(verdict: Cotal.Verdict | null): number {
  return (verdict?.findings ?? []).filter((finding) => finding.status === "reproduced" && !isBlockingBug(finding))
    .length;
}

/** What a person should read although the change passes. */
function caveatsOf({ tests, findings, moreFindings }: Cotal.Evidence, verdict: Cotal.Verdict | null): string[] {
  const warnings = findings.length + moreFindings + Number(tests?.changedTests === "pass");
  const opinions = countBlockingOpinions(verdict);
  const olderBugs = countOlderBugs(verdict);
  return [
    warnings > 0 ? counted(warnings, "warning") : null,
    opinions > 0 ? counted(opinions, "blocking opinion") : null,
    olderBugs > 0 ? counted(olderBugs, "minor, older bug") : null,
  ].flatMap((caveat) => caveat ?? []);
}
