/** Decides whether a reviewed change passes. Only what Cotal observed counts against it, and never an opinion. */
import { isBlockingOpinion, outcomeOf } from "../../shared/changes/contract/review-text.ts";

export type Conclusion = { readonly passed: boolean; readonly summary: string };

const TEST_PROBLEMS: Readonly<Record<Cotal.CheckStatus, string | null>> = {
  passed: null,
  failed: "the tests fail",
  flaky: "the tests are flaky",
  unconfirmed: "the tests are not confirmed",
  "cannot-run": "the tests cannot run",
};

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`;

export function conclude(evidence: Cotal.Evidence, verdict: Cotal.Verdict | null, isScripted: boolean): Conclusion {
  const problems = problemsOf(evidence, verdict);
  if (problems.length > 0) return { passed: false, summary: `Not passed: ${problems.join("; ")}.` };
  if (isScripted)
    return {
      passed: true,
      summary: "The tests passed, but no model reviewed the change: the reviewer is the scripted agent.",
    };
  const caveats = caveatsOf(evidence, verdict);
  const passed = "The tests passed, and no problem was reproduced";
  return {
    passed: true,
    summary: caveats.length === 0 ? `${passed}.` : `${passed}, but read ${caveats.join(" and ")}.`,
  };
}

function problemsOf({ tests, findings }: Cotal.Evidence, verdict: Cotal.Verdict | null): string[] {
  const has = (wanted: Cotal.ChangeFinding["kind"]): boolean => findings.some(({ kind }) => kind === wanted);
  const reproduced = (verdict?.findings ?? []).filter(({ status }) => status === "reproduced").length;
  return [
    tests?.after === undefined ? "no tests were run" : TEST_PROBLEMS[tests.after.status],
    reproduced > 0 ? `the reviewer reproduced ${counted(reproduced, "problem")}` : null,
    has("secret") ? "the change may have a secret" : null,
    has("conflict-marker") ? "the change has conflict markers" : null,
    verdict === null ? "the reviewer gave no answer" : null,
  ].flatMap((problem) => problem ?? []);
}

/** What a person should read although the change passes. */
function caveatsOf({ tests, findings, moreFindings }: Cotal.Evidence, verdict: Cotal.Verdict | null): string[] {
  const warnings = findings.length + moreFindings + Number(tests?.changedTests === "pass");
  const opinions = (verdict?.findings ?? []).filter((finding) => isBlockingOpinion(finding)).length;
  const isRefused = verdict !== null && outcomeOf(verdict) === "changes-requested";
  return [
    warnings > 0 ? counted(warnings, "warning") : null,
    isRefused ? counted(Math.max(opinions, 1), "blocking opinion") : null,
  ].flatMap((caveat) => caveat ?? []);
}
