/**
 * Follows the findings that a reviewer has reproduced with a test. The coder gets each test as a file of its change. It
 * may dispute a test by deleting it, and the user then decides.
 *
 * Invariant: a finding is `fixed` only while the reviewer's own version of its test passes, whatever the coder has done to
 * the file.
 */
import { findingLine, isBlockingBug } from "../../contract/review-text.ts";
import { tryOrExplain } from "../lib/findings.ts";
import { logUnsentNote } from "../lib/notes.ts";
import { endOf, excerptOf, paragraphs } from "../lib/text.ts";
import { type Change, addFiles } from "../lib/worktrees.ts";
import { type Job, type Outcome, type Reproduced, setback, setbackForUser, summaryOf } from "./job.ts";
import { keptTestText, overruledText } from "./prompts.ts";
import { askAboutChange } from "./questions.ts";

const KEEP = "keep the test";
const DROP = "drop the test";

/** Remembers the blocking bugs that a review has reproduced. One that the user has overruled stays so. */
export function recordReproduced(job: Job, findings: readonly Cotal.ReviewFinding[]): void {
  for (const finding of findings) {
    const { test } = finding;
    if (!isBlockingBug(finding) || test === undefined) continue;
    const earlier = job.reproduced.find((each) => each.test.path === test.path);
    if (earlier?.finding.status === "overruled" && earlier.test.code === test.code) continue;
    job.reproduced = [...job.reproduced.filter((each) => each !== earlier), { finding, test, isAdded: false }];
  }
}

/** Puts the tests that the coder has not got yet in its worktree. */
export async function addReviewersTests(job: Job): Promise<void> {
  await addTests(
    job,
    job.reproduced.filter(({ finding, isAdded }) => finding.status === "reproduced" && !isAdded),
  );
}

async function addTests(job: Job, missing: readonly Reproduced[]): Promise<void> {
  if (missing.length === 0) return;
  await addFiles(
    job.worktree,
    missing.map(({ test }) => test),
  );
  for (const each of missing) each.isAdded = true;
}

/** Runs the reviewer's tests on the coder's latest change. Returns nothing if that can be reviewed. */
export async function settleReproduced(job: Job, change: Change): Promise<Outcome | undefined> {
  const followed = job.reproduced.filter(({ finding }) => finding.status !== "overruled");
  const tests = followed.map(({ test }) => test);
  const trials = await tryOrExplain(change, job.task.check, tests, { mayReplace: true });

  const missing: Reproduced[] = [];
  for (const [index, each] of followed.entries()) {
    const trial = trials[index];
    const isFixed = trial?.result === "passes";
    each.finding = { ...each.finding, status: isFixed ? "fixed" : "reproduced" };
    if (isFixed && trial.isInChange === false) missing.push(each);
    // The coder has not disputed a test that it has not got yet.
    const outcome = isFixed || !each.isAdded ? undefined : await askAboutDispute(job, change, each, trial);
    if (outcome !== undefined) return outcome;
  }
  // A hook that deletes the tests must not cause an endless loop.
  if (missing.length === 0 || job.restoredTestsInRound === job.rounds) return undefined;
  job.restoredTestsInRound = job.rounds;
  log("The reviewer's test passes now, but the change lacks it, so it is added.");
  await addTests(job, missing);
  return { kind: "test", commitMessage: change.evidence.message };
}

async function askAboutDispute(
  job: Job,
  change: Change,
  disputed: Reproduced,
  trial: Cotal.TestTrial | undefined,
): Promise<Outcome | undefined> {
  const { finding, test } = disputed;
  const problem = describeDispute(test.path, trial);
  const details = paragraphs(
    `The test:\n${excerptOf(test.code, 800)}`,
    `The coder says: ${endOf(summaryOf(job.work), 600)}`,
  );
  // Nobody watches the tasks on an integration branch, so the plan reports this instead.
  if ((job.task.partOfPlan?.integrationBranch ?? null) !== null) return setbackForUser(problem, details, change);

  const question = `The task needs you, because ${problem}. Must the change pass it?\n${details}`;
  const options = { change, review: { approved: false, feedback: "", findings: [finding] }, choices: [KEEP, DROP] };
  const { approved, choice, note, edits } = await askAboutChange(job, "dispute", question, options);
  if (!approved && note === null) {
    assert(edits !== undefined, `you stopped the task, because ${problem}`);
    return edits;
  }
  if (!approved) return { ...setback(problem, findingLine(finding), change), note };
  if (choice === DROP) {
    logUnsentNote(note);
    disputed.finding = { ...finding, status: "overruled" };
    job.decisions.push(overruledText(finding));
    return edits;
  }
  disputed.isAdded = false;
  return { ...setback(problem, findingLine(finding), change), note: paragraphs(keptTestText(test.path), note ?? "") };
}

/** Completes "because". */
function describeDispute(path: string, trial: Cotal.TestTrial | undefined): string {
  if (trial?.result === "fails") return `the coder disputes the reviewer's test ${path}, which still fails`;
  return `the reviewer's test ${path} is not known to pass (${trial?.reason ?? trial?.result})`;
}
