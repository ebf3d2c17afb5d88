/**
 * The stage "test". A task with quick checks runs only those after each turn. Its full check then waits until the
 * change is about to be shown, so that a slow suite runs once.
 */
import { hasOnlyOldFailures } from "../../contract/comparison-text.ts";
import { type Change, runQuickCheck, testChange } from "../lib/worktrees.ts";
import { failedTests, objectionTo } from "./evidence.ts";
import type { Job, Setback, Tested, Workplace } from "./job.ts";
import { areOldFailuresAllowed, undoneFix } from "./old-failures.ts";

export type TestPlace = Workplace & Partial<Pick<Job, "pullRequest">>;

const passedInPullRequest = ({ pullRequest }: TestPlace): boolean => pullRequest?.pushed.result.tests === "passed";

/** Tests a commit as far as every round does. */
export async function testRound(place: TestPlace, change: Change): Promise<Tested> {
  if (place.task.quickChecks.length === 0) return runFullCheck(place, change);
  return objectionTo(change, null, false) ?? runQuickChecks(place, change);
}

/** Returns what `testRound` would have returned without quick checks. Does nothing if the full check has run. */
export async function finishTesting(place: TestPlace, change: Change): Promise<Tested> {
  return lacksFullCheck(place, change) ? runFullCheck(place, change) : { kind: "ready", change };
}

/** Gives a setback's change the result of the full check, so that the user never decides without it. */
export async function withFullCheck(place: TestPlace, setback: Setback): Promise<Setback> {
  const { change } = setback;
  if (change === null || !lacksFullCheck(place, change)) return setback;
  return { ...setback, change: await testChange(place.worktree, change, place.task.check) };
}

function lacksFullCheck({ task }: TestPlace, change: Change): boolean {
  return task.quickChecks.length > 0 && change.files.length > 0 && change.evidence.tests === undefined;
}

async function runFullCheck(place: TestPlace, committed: Change): Promise<Tested> {
  const { check, checkLabel } = place.task;
  const change = await testChange(place.worktree, committed, check);
  const objection = objectionTo(change, checkLabel, passedInPullRequest(place)) ?? undoneFix(place, change);
  return objection ?? { kind: "ready", change };
}

async function runQuickChecks(place: TestPlace, change: Change): Promise<Tested> {
  let oldFailure: Setback | undefined;
  for (const { name, label } of place.task.quickChecks) {
    const checked = await runQuickCheck(place.worktree, change, name);
    const failure = failedTests(checked, label, passedInPullRequest(place));
    if (failure === undefined) continue;
    // The setback gets the change without this evidence, so that a quick check is never shown as the tests.
    if (!hasOnlyOldFailures(checked.evidence.tests) || !failure.needsUser) return { ...failure, change };
    if (!areOldFailuresAllowed(place.task, checked)) oldFailure ??= failure;
  }
  if (oldFailure === undefined) return { kind: "ready", change };

  // The user must decide about old failures. That can wait for the review only if the full check has them too.
  const tested = await runFullCheck(place, change);
  const isAskedLater = hasOnlyOldFailures(tested.change?.evidence.tests) && !place.task.allowOldFailures;
  return tested.kind === "setback" || isAskedLater ? tested : { ...oldFailure, change: tested.change };
}
