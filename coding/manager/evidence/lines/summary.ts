/** Adds up a measurement, and turns it into evidence of a limited size. */
import type { CheckLines, FileUse, LineRange } from "../../../contract/evidence.ts";
import { printable } from "../../../contract/printable.ts";
import { type FileLines, type LineState, wasReached } from "./line-states.ts";
import type { Measurement } from "./measure.ts";

/** The evidence must fit in the result of a step. */
const MAX_FILES = 30;
const MAX_RANGES_PER_FILE = 20;
const MAX_PATH_CHARACTERS = 200;

const INCOMPLETE: readonly LineState[] = ["not-run", "partly-ran"];
const UNMEASURED: readonly LineState[] = ["unknown", "started"];

export type LineTotals = {
  /** How many lines ran at least in part. */
  readonly reached: number;
  /** How many lines did not run at all. */
  readonly notRun: number;
  /** The changed files that have no data, or lines of which it is not known whether they ran. */
  readonly unmeasured: readonly string[];
};

const statesIn = (measurement: Measurement | undefined): LineState[] =>
  [...(measurement?.files.values() ?? [])].flatMap((lines) => [...lines.values()]);

/** `code` are the changed files that the check should use. */
export function totalsOf(measurement: Measurement | undefined, code: readonly string[]): LineTotals {
  const states = statesIn(measurement);
  const isUnmeasured = (lines: FileLines | undefined): boolean =>
    lines === undefined || rangesOf(lines, UNMEASURED).length > 0;
  return {
    reached: states.filter(wasReached).length,
    notRun: states.filter((state) => state === "not-run").length,
    unmeasured: code.filter((path) => isUnmeasured(measurement?.files.get(path))),
  };
}

/** Joins the lines in these states that follow each other and have the same state. */
function rangesOf(lines: FileLines, states: readonly LineState[]): LineRange[] {
  const ranges: LineRange[] = [];
  for (const [line, state] of lines) {
    if (!states.includes(state)) continue;
    const previous = ranges.at(-1);
    if (previous !== undefined && lines.get(line - 1) === state) previous.last = line;
    else ranges.push({ first: line, last: line, ...(wasReached(state) && { partly: true }) });
  }
  return ranges.slice(0, MAX_RANGES_PER_FILE);
}

const shown = (path: string): string => printable(path, MAX_PATH_CHARACTERS);

/** `useOf` says what else is known about a file that has no data. */
export function describeLines(
  measurement: Measurement | undefined,
  code: readonly string[],
  useOf: (path: string) => FileUse,
): CheckLines {
  const states = statesIn(measurement);
  const { unmeasured } = totalsOf(measurement, code);
  const notRun = [...(measurement?.files ?? [])]
    .map(([path, lines]) => ({ path: shown(path), ranges: rangesOf(lines, INCOMPLETE) }))
    .filter(({ ranges }) => ranges.length > 0);
  const { problems = [], withoutBranches = [] } = measurement ?? {};
  return {
    total: states.filter((state) => !UNMEASURED.includes(state)).length,
    ran: states.filter((state) => state === "ran").length,
    notRun: notRun.slice(0, MAX_FILES),
    notMeasured: unmeasured.slice(0, MAX_FILES).map((path) => describeUnmeasured(measurement, path, useOf(path))),
    moreNotMeasured: Math.max(0, unmeasured.length - MAX_FILES),
    ...(withoutBranches.length > 0 && { withoutBranches: withoutBranches.slice(0, MAX_FILES).map(shown) }),
    ...(problems.length > 0 && { problems: problems.slice(0, MAX_FILES) }),
  };
}

function describeUnmeasured(
  measurement: Measurement | undefined,
  path: string,
  use: FileUse,
): CheckLines["notMeasured"][number] {
  const lines = measurement?.files.get(path);
  if (lines !== undefined) return { path: shown(path), use, ranges: rangesOf(lines, UNMEASURED) };
  // A browser or an installed copy may run a file that no measured process loaded, so that alone is not enough.
  const noTestLoads = measurement?.notLoaded.has(path) === true && (use === "unread" || use === "unnoticed");
  return { path: shown(path), use, ...(noTestLoads && { noTestLoads }) };
}
