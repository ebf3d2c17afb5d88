/**
 * Compares the tests of two runs by name.
 *
 * Invariants
 * 1. A failure is old only if a test of the same name failed before.
 * 2. The result is `no-new-failures` only if the later report has no gap, the rest of the command succeeded, and every
 *    test that ran before ran again.
 */
import type { TestComparison, TestNames } from "../../../contract/evidence.ts";
import { printable } from "../../../contract/printable.ts";
import { keepEnd } from "../../../../shared/core/contract/shorten.ts";
import { type TestOutcome, type TestReport, countOf } from "./report.ts";

const MAX_LISTED_NAMES = 30;
const MAX_NAME_CHARACTERS = 150;

type Verdict = Pick<TestComparison, "result" | "reason">;
/** An outcome is absent if that run has no such test. */
type Pair = {
  readonly name: string;
  readonly before: TestOutcome | undefined;
  readonly after: TestOutcome | undefined;
};

const hasRun = (outcome: TestOutcome | undefined): boolean => outcome !== undefined && outcome !== "skipped";
const failsNewly = ({ before, after }: Pair): boolean => after === "failed" && before !== "failed";
const stillFails = ({ before, after }: Pair): boolean => after === "failed" && before === "failed";
const isFixed = ({ before, after }: Pair): boolean => after === "passed" && before === "failed";
const noLongerRuns = ({ before, after }: Pair): boolean => hasRun(before) && before !== "group" && !hasRun(after);

export const newFailures = (before: TestReport, after: TestReport): string[] =>
  pairUp(before, after)
    .filter((pair) => failsNewly(pair))
    .map(({ name }) => name);

export function compareReports(before: TestReport, after: TestReport): TestComparison {
  const pairs = withRepairedFiles(pairUp(before, after));
  const namesWhere = (applies: (pair: Pair) => boolean): TestNames =>
    listNames(pairs.filter((pair) => applies(pair)).map(({ name }) => name));
  return {
    ...judge(before, after, pairs),
    newlyFailing: namesWhere(failsNewly),
    fixed: namesWhere(isFixed),
    stillFailing: namesWhere(stillFails),
    // A report with a gap does not show what ran.
    noLongerRun: after.gaps.length > 0 ? listNames([]) : namesWhere(noLongerRuns),
  };
}

/** The end of a name says the most. */
function listNames(names: readonly string[]): TestNames {
  const listed = names.slice(0, MAX_LISTED_NAMES).map((name) => keepEnd(name, MAX_NAME_CHARACTERS, "…"));
  return { count: names.length, names: listed };
}

/** Tests of the same name are paired in their order. */
function pairUp(before: TestReport, after: TestReport): Pair[] {
  const [earlier, later] = [outcomesByName(before), outcomesByName(after)];
  return [...new Set([...later.keys(), ...earlier.keys()])].flatMap((name) => {
    const [old = [], current = []] = [earlier.get(name), later.get(name)];
    const length = Math.max(old.length, current.length);
    return Array.from({ length }, (_, index) => ({ name, before: old[index], after: current[index] }));
  });
}

function outcomesByName({ tests }: TestReport): Map<string, TestOutcome[]> {
  const outcomes = new Map<string, TestOutcome[]>();
  for (const { name, outcome } of tests) {
    const ofName = outcomes.get(name) ?? [];
    ofName.push(outcome);
    outcomes.set(name, ofName);
  }
  return outcomes;
}

/** Where the name of a file, a package or a group ends in that of a test. */
const END_OF_CONTAINER = / > |::/g;

/** A file that does not load is reported under its own name. It is fixed if it is gone, and tests inside it pass instead. */
function withRepairedFiles(pairs: readonly Pair[]): Pair[] {
  const newlyPassing = pairs.filter(({ before, after }) => before === undefined && after === "passed");
  const containers = new Set(
    newlyPassing.flatMap(({ name }) => [...name.matchAll(END_OF_CONTAINER)].map(({ index }) => name.slice(0, index))),
  );
  const isRepaired = ({ name, before, after }: Pair): boolean =>
    before === "failed" && (after === undefined || after === "group") && containers.has(name);
  return pairs.map((pair) => (isRepaired(pair) ? { ...pair, after: "passed" } : pair));
}

function judge(before: TestReport, after: TestReport, pairs: readonly Pair[]): Verdict {
  const failing = pairs.filter((pair) => failsNewly(pair));
  const [earlierGap] = before.gaps;
  if (failing.some((pair) => pair.before !== undefined || earlierGap === undefined)) return { result: "new-failures" };
  if (failing.length > 0) return { result: "incomplete", reason: `before the change, ${earlierGap}` };

  const [gap] = after.gaps;
  if (gap !== undefined) return { result: "incomplete", reason: gap };
  if (!after.restSucceeded && before.restSucceeded)
    return { result: "new-failures", reason: "the command now also fails for another reason than its failing tests" };
  if (!after.restSucceeded)
    return { result: "incomplete", reason: "the command also fails for another reason than its failing tests" };
  if (countOf(after.tests, "passed") === 0) return { result: "incomplete", reason: "no test passes" };

  const reason = findDoubt(pairs);
  return reason === undefined ? { result: "no-new-failures" } : { result: "unconfirmed", reason };
}

function findDoubt(pairs: readonly Pair[]): string | undefined {
  if (pairs.some((pair) => noLongerRuns(pair))) return "tests that ran before the change no longer run";
  const passedBefore = new Set(pairs.filter(({ before }) => before === "passed").map(({ name }) => name));
  const ambiguous = pairs.find((pair) => stillFails(pair) && passedBefore.has(pair.name));
  if (ambiguous === undefined) return undefined;
  return `a failing test has the same name as one that passed before: ${printable(ambiguous.name)}`;
}
