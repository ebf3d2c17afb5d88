/**
 * Asks a reviewer for its findings, runs the tests that it attaches to them, and decides what those show.
 *
 * Invariants
 * 1. A test that passes on the base and fails on the change reproduces its finding. The reviewer is shown any other result.
 * 2. Only a test that passes, or the reviewer's own withdrawal, weakens a finding.
 */
import { hasReviewed } from "../../contract/review-answer.ts";
import { isBlockingBug } from "../../contract/review-text.ts";
import { asStepError } from "./errors.ts";
import { MAX_TESTS, decisionsPrompt } from "./review-rules.ts";
import { type Decision, notRun, readDecision, readFindings } from "./reviewer-answers.ts";
import { endOf, firstLineOf, startOf } from "./text.ts";
import { type Change, type Check, discardLaterEdits, tryTests } from "./worktrees.ts";

type Finding = Cotal.ReviewFinding;
/** What is reviewed, and the command that tests it. */
export type Subject = { readonly change: Change; readonly check: Check };
/** The parts of a review that its reviewer can correct once it has seen the results of its tests. */
type Draft = { readonly feedback: string; readonly findings: readonly Finding[] };

const MAX_FEEDBACK_LENGTH = 8000;
const OVER_LIMIT = `only ${MAX_TESTS} tests are run`;

/** The schema has no `findings` and no `reviewed`, so that a reviewer which gives only a verdict keeps working. */
export async function review(reviewer: Cotal.Agent, prompt: string, subject: Subject): Promise<Cotal.Verdict> {
  const schema = { approved: "boolean", feedback: "string" } as const;
  const answer = await ask(reviewer, { name: "review", prompt, schema, attempts: 3 });
  await discardLaterEdits(subject.change.worktree, subject.change);
  const reviewed = hasReviewed(answer);
  const verdict = {
    approved: answer.approved,
    feedback: endOf(answer.feedback, MAX_FEEDBACK_LENGTH),
    ...(reviewed === undefined ? {} : { reviewed }),
  };
  const listed = (answer as Record<string, unknown>)["findings"];
  const findings = readFindings(listed);
  if (findings.length === 0) return Array.isArray(listed) ? { ...verdict, findings } : verdict;
  if (reviewed === false) return { ...verdict, findings };
  const settled = await settleFindings(reviewer, { feedback: verdict.feedback, findings }, subject);
  return explained({ ...verdict, ...settled });
}

/** A refusal that none of its findings accounts for is an opinion of its own. */
export function explained(verdict: Cotal.Verdict): Cotal.Verdict {
  const { approved, findings = [] } = verdict;
  const isExplained = findings.some((finding) => finding.severity === "blocking" || isBlockingBug(finding));
  if (approved || isExplained) return verdict;
  const refusal: Finding = {
    status: "opinion",
    severity: "blocking",
    text: "The reviewer refuses the change as a whole.",
  };
  return { ...verdict, findings: [...findings, refusal] };
}

async function settleFindings(reviewer: Cotal.Agent, given: Draft, subject: Subject): Promise<Draft> {
  const tried = { ...given, findings: await tryFindings(given.findings, subject) };
  if (subject.check === null) return tried;
  const decided = await askAbout(reviewer, tried, tried.findings.filter(isInDoubt), { ...subject, mayRepair: true });

  const repaired = await tryFindings(decided.findings, subject);
  // A repaired test can be as wrong as the first, and a right test of new code cannot pass on the base.
  const failing = repaired.filter((each) => each.decision === "repair" && hasFailed(each) && isInDoubt(each));
  return askAbout(reviewer, { ...decided, findings: repaired }, failing, { ...subject, mayRepair: false });
}

const hasFailed = ({ trial }: Finding): boolean => trial?.result === "fails" || trial?.result === "does-not-build";

/** Whether the reviewer can learn something from the result of a finding's test. */
const isInDoubt = ({ trial }: Finding): boolean =>
  trial !== undefined && trial.onBase !== "passes" && trial.reason !== OVER_LIMIT;

/** Shows the reviewer the results of the tests of `shown`, and returns the draft with its decisions applied. */
async function askAbout(
  reviewer: Cotal.Agent,
  draft: Draft,
  shown: readonly Finding[],
  { change, mayRepair }: Subject & { readonly mayRepair: boolean },
): Promise<Draft> {
  if (shown.length === 0) return draft;
  let { feedback } = draft;
  let decisions: readonly unknown[] = [];
  try {
    const prompt = decisionsPrompt(shown, mayRepair);
    const answer = await ask(reviewer, { name: "confirm", prompt, schema: { decisions: "array" }, attempts: 2 });
    decisions = answer.decisions;
    const corrected = (answer as Record<string, unknown>)["feedback"];
    if (typeof corrected === "string" && corrected.trim() !== "") feedback = endOf(corrected, MAX_FEEDBACK_LENGTH);
  } catch (error) {
    log(`The reviewer decided nothing about its tests' results: ${firstLineOf(asStepError(error).message, 300)}`);
  }
  await discardLaterEdits(change.worktree, change);
  const findings = draft.findings.map((finding) =>
    shown.includes(finding)
      ? withDecision(finding, readDecision(decisions, shown.indexOf(finding) + 1), mayRepair)
      : finding,
  );
  return { feedback, findings };
}

function withDecision(finding: Finding, { kind: decision, repair, isNewCode }: Decision, mayRepair: boolean): Finding {
  const { test: _test, trial, ...withoutTest } = finding;
  if (decision === "withdraw") return { ...finding, status: "not-reproduced", decision };
  if (decision === "repair") return { ...withoutTest, status: "opinion", decision, ...(mayRepair ? repair : {}) };
  if (decision === "none" || trial === undefined) return { ...finding, decision };
  // A bug that shows only sometimes is still a bug, but its test cannot tell when it is fixed.
  if (trial.result === "flaky") return { ...finding, status: "opinion", decision };
  if (!hasFailed(finding)) return { ...finding, decision };
  const confirmed: Cotal.TestTrial = { ...trial, result: "fails", ...(isNewCode ? { onBase: "unknown" } : {}) };
  return { ...finding, status: "reproduced", trial: confirmed, decision };
}

/** Runs the tests that have no result yet, starting with those of blocking findings. */
async function tryFindings(findings: readonly Finding[], { change, check }: Subject): Promise<Finding[]> {
  const untried = findings.filter(({ trial }) => trial === undefined);
  const testsOf = (wanted: Finding["severity"]): Cotal.AddedFile[] =>
    untried.flatMap(({ severity, test }) => (severity === wanted && test !== undefined ? [test] : []));
  // The tests of reproduced findings land together, so each needs a path of its own.
  const reproduced = findings.flatMap(({ status, test }) =>
    status === "reproduced" && test !== undefined ? [test] : [],
  );
  const attached = [...testsOf("blocking"), ...testsOf("minor")];
  const firstWithPath = (path: string): Cotal.AddedFile | undefined =>
    [...reproduced, ...attached].find((test) => test.path === path);
  const tests = attached.filter((test) => firstWithPath(test.path) === test).slice(0, MAX_TESTS);
  const trials = await tryOrExplain(change, check, tests, { onBase: true });

  return findings.map((finding) => {
    const { test } = finding;
    if (test === undefined || finding.trial !== undefined) return finding;
    const index = tests.findIndex(({ path, code }) => path === test.path && code === test.code);
    const isRepeated = firstWithPath(test.path) !== test;
    const trial = trials[index] ?? notRun(isRepeated ? "another finding's test has the same path" : OVER_LIMIT);
    return { ...finding, status: statusOf(trial), trial };
  });
}

/** The status that a finding has unless its reviewer decides otherwise. */
function statusOf({ result }: Cotal.TestTrial): Finding["status"] {
  if (result === "fails") return "reproduced";
  return result === "passes" || result === "flaky" ? "not-reproduced" : "opinion";
}

/** Returns one trial for each test. If the step fails, none has run. */
export async function tryOrExplain(
  change: Change,
  check: Check,
  tests: Parameters<typeof tryTests>[2],
  options: Parameters<typeof tryTests>[3],
): Promise<Cotal.TestTrial[]> {
  if (tests.length === 0) return [];
  if (check === null) return tests.map(() => notRun("the project has no test command"));
  try {
    const trials = await tryTests(change, check, tests, options);
    return tests.map((_test, index) => trials[index] ?? notRun("the manager returned no result"));
  } catch (error) {
    return tests.map(() => notRun(startOf(asStepError(error).message, 300)));
  }
}
