/**
 * Decides about a change whose tests fail, but only where they failed before.
 *
 * Invariant: without `allowOldFailures`, such a change lands only by the choice "land anyway". So a script that approves
 * the checkpoint `accept`, or a plan that asks nobody, never lands failing tests.
 */
import { hasOnlyOldFailures, namesText } from "../../contract/comparison-text.ts";
import { notCopiedText } from "../../contract/check-text.ts";
import { fenced, paragraphs } from "../lib/text.ts";
import type { Change } from "../lib/worktrees.ts";
import type { Task } from "./input.ts";
import { type Job, type Setback, type Workplace, setback, setbackForUser } from "./job.ts";

const HOW_TO_ALLOW = "With --allow-old-failures, a task treats such a change like one whose tests pass.";

export function areOldFailuresAllowed({ allowOldFailures }: Task, { evidence }: Change): boolean {
  return allowOldFailures && evidence.tests?.byName?.result === "no-new-failures";
}

/** Returns nothing if the change may go on like one whose tests pass. */
export function oldFailuresForUser({ task }: Job, change: Change, review: Cotal.Verdict): Setback | undefined {
  const { tests } = change.evidence;
  if (tests?.byName === undefined || !hasOnlyOldFailures(tests) || areOldFailuresAllowed(task, change))
    return undefined;
  const { result, reason, stillFailing } = tests.byName;
  const isConfirmed = result === "no-new-failures";

  const details = paragraphs(
    isConfirmed ? "There are no new failures." : `No other test is known to fail, but ${reason}.`,
    `Still failing: ${namesText(stillFailing)}`,
    tests.notCopied === undefined ? "" : `${notCopiedText(tests.notCopied)} To copy one, list it in .worktreeinclude.`,
    isConfirmed ? HOW_TO_ALLOW : "",
  );
  const problem = `the tests fail, as they did before the change (${task.checkLabel})`;
  return { ...setbackForUser(problem, details, change), review, isReviewed: true };
}

/** A test that the open pull request has fixed fails on its base too, so the comparison calls its failure old. */
export function undoneFix({ task, pullRequest }: Workplace, change: Change): Setback | undefined {
  const pushed = pullRequest?.pushed.change;
  const [earlier, current] = [pushed?.evidence.tests?.byName, change.evidence.tests?.byName];
  if (earlier === undefined || current === undefined || !hasOnlyOldFailures(change.evidence.tests)) return undefined;
  const names = current.stillFailing.names.filter((name) => earlier.fixed.names.includes(name));
  // The lists have only the first names, but on the same base their lengths can be compared.
  const hasFewerFixed = pushed?.base === change.base && current.fixed.count < earlier.fixed.count;
  if (names.length === 0 && !hasFewerFixed) return undefined;
  const listed = names.length === 0 ? "" : fenced(namesText({ count: names.length, names }, names.length));
  const output = paragraphs(listed, change.evidence.tests?.after?.output ?? "");
  return setback(`tests that the pull request had fixed no longer pass (${task.checkLabel})`, output, change);
}
