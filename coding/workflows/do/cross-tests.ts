/** Runs each attempt's tests on the other attempts. A wrong attempt often passes its own tests, but fails theirs. */
import { tryOrExplain } from "../lib/findings.ts";
import { type Change, type Check, refOf } from "../lib/worktrees.ts";

/** `number` is the attempt's, as the user sees it. */
export type Entrant = { readonly number: number; readonly change: Change };
/** How the tests of the attempt `testsOf` ended on the code of the attempt `codeOf`. */
export type CrossResult = {
  readonly codeOf: number;
  readonly testsOf: number;
  readonly result: Cotal.TestTrial["result"];
};

const RESULT_TEXTS: Readonly<Record<CrossResult["result"], string>> = {
  passes: "pass",
  fails: "FAIL",
  flaky: "flaky",
  // The tests use a module or a name that only their own attempt has.
  "does-not-build": "not comparable",
  "not-run": "not run",
};
const COLUMN_WIDTH = 16;

/** Tests that do not pass on their own attempt say nothing about another. */
function hasUsableTests({ change }: Entrant): boolean {
  const { after, changedTests = "none" } = change.evidence.tests ?? {};
  return after?.status === "passed" && changedTests !== "none";
}

export async function crossTest(entrants: readonly Entrant[], check: Check): Promise<CrossResult[]> {
  const results: CrossResult[] = [];
  for (const { number, change } of entrants) {
    const others = entrants.filter((other) => other.number !== number && hasUsableTests(other));
    const tests = others.map((other) => ({ from: refOf(other.change) }));
    const trials = await tryOrExplain(change, check, tests, {});
    results.push(
      ...others.map((other, index) => ({
        codeOf: number,
        testsOf: other.number,
        result: trials[index]?.result ?? "not-run",
      })),
    );
  }
  return results;
}

/** Counts the other attempts whose tests end in this way on an attempt. */
export const countResults = (results: readonly CrossResult[], number: number, wanted: CrossResult["result"]): number =>
  results.filter(({ codeOf, result }) => codeOf === number && result === wanted).length;

/** A table with a row for each of `numbers`, and a column for each attempt that has tests. Empty if none has. */
export function crossTable(results: readonly CrossResult[], numbers: readonly number[]): string {
  const columns = numbers
    .filter((number) => results.some(({ testsOf }) => testsOf === number))
    .toSorted((a, b) => a - b);
  if (columns.length === 0) return "";
  const row = (cells: readonly string[]): string =>
    cells
      .map((cell) => cell.padEnd(COLUMN_WIDTH))
      .join("")
      .trimEnd();
  const cell = (codeOf: number, testsOf: number): string => {
    const found = results.find((each) => each.codeOf === codeOf && each.testsOf === testsOf);
    return found === undefined ? "(its own)" : RESULT_TEXTS[found.result];
  };
  return [
    row(["", ...columns.map((number) => `Tests of ${number}`)]),
    ...numbers.map((number) => row([`On attempt ${number}`, ...columns.map((column) => cell(number, column))])),
  ].join("\n");
}
