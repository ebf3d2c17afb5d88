/** Adds up a measurement, and turns it into evidence of a limited size. */
import type { CheckLines, FileUse, LineRange } from "../../../../../shared/changes/contract/evidence.ts";
import { printable } from "../../../../../shared/changes/contract/printable.ts";
import type { Measurement } from "./measure.ts";

/** The evidence must fit in the result of a step. */
const MAX_FILES = 30;
const MAX_RANGES_PER_FILE = 20;
const MAX_PATH_CHARACTERS = 200;

export type LineTotals = {
  readonly ran: number;
  readonly notRun: number;
  /** The changed files that have no data, or lines of which it is not known whether they ran. */
  readonly unmeasured: readonly string[];
};

/** `code` are the changed files that the check should use. */
export function totalsOf(measurement: Measurement | undefined, code: readonly string[]): LineTotals {
  const files = [...(measurement?.files.values() ?? [])];
  return {
    ran: files.reduce((sum, { ran }) => sum + ran.length, 0),
    notRun: files.reduce((sum, { notRun }) => sum + notRun.length, 0),
    unmeasured: code.filter((path) => measurement?.files.get(path)?.unseen.length !== 0),
  };
}

/** Joins the lines that follow each other. */
function rangesOf(lines: readonly number[]): LineRange[] {
  const ranges: LineRange[] = [];
  for (const line of lines) {
    const previous = ranges.at(-1);
    if (previous?.last === line - 1) previous.last = line;
    else ranges.push({ first: line, last: line });
  }
  return ranges.slice(0, MAX_RANGES_PER_FILE);
}

/** `useOf` says what else is known about a file that has no data. */
export function describeLines(
  measurement: Measurement | undefined,
  code: readonly string[],
  useOf: (path: string) => FileUse,
): CheckLines {
  const { ran, notRun, unmeasured } = totalsOf(measurement, code);
  const shown = (path: string): string => printable(path, MAX_PATH_CHARACTERS);
  const withLinesNotRun = [...(measurement?.files ?? [])].filter(([, lines]) => lines.notRun.length > 0);
  const problems = measurement?.problems ?? [];
  return {
    total: ran + notRun,
    ran,
    notRun: withLinesNotRun.slice(0, MAX_FILES).map(([path, lines]) => ({
      path: shown(path),
      ranges: rangesOf(lines.notRun),
    })),
    notMeasured: unmeasured.slice(0, MAX_FILES).map((path) => {
      const unseen = measurement?.files.get(path)?.unseen;
      return { path: shown(path), use: useOf(path), ...(unseen && { ranges: rangesOf(unseen) }) };
    }),
    moreNotMeasured: Math.max(0, unmeasured.length - MAX_FILES),
    ...(problems.length > 0 && { problems: problems.slice(0, MAX_FILES) }),
  };
}
