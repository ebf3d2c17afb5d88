/**
 * Divides the test files into the fixed part, which CI always runs, and slices, of which it runs one.
 *
 * Invariants
 * 1. Every file is in the fixed part, in one slice, or left to the full run.
 * 2. A file stays in its recorded slice, unless a new measurement of that file makes the slice too long.
 * 3. Slice 1 is the fixed part with all its cases, so that its `long` tests and `longOnly` rows also run.
 */
import { readFileSync } from "node:fs";
import { crc32 } from "node:zlib";
import type { Durations, Entry } from "./durations.ts";
import { type ProjectName, QUICK, groupOf, projectOf } from "./suites.ts";

export const CURRENT_SLICE_FILE = ".ci/slice";
export const FIXED_SLICE = 1;

/** These and the files of `npm test` are the fixed part. */
export const FIXED_FILES: readonly string[] = [
  "test/package/install.slow.test.ts",
  "test/changes/task/cli-do.slow.test.ts",
  "test/changes/review/cli-review.slow.test.ts",
  "test/agent-programs/claude.slow.test.ts",
  "test/compat/projects.slow.test.ts",
  "test/compat/surface.slow.test.ts",
  "test/cluster/two-of-each.slow.test.ts",
  "test/cluster/week.slow.test.ts",
  // These are too slow for `npm test`, and cover code that most changes depend on.
  "test/changes/task/unit/do.slow.test.ts",
  "test/changes/task/unit/workflow.slow.test.ts",
  "test/workflows/runs.slow.test.ts",
  "test/conformance/endpoint.slow.test.ts",
  "test/profiles/expected.slow.test.ts",
  "test/identity/edge.slow.test.ts",
];

/** With three minutes for the installation and the checks, the two budgets add up to the 30 minutes of `.ci/run`. */
export const FIXED_BUDGET_SECONDS = 15 * 60;
export const SLICE_BUDGET_SECONDS = 12 * 60;
/** A slice takes no more files beyond this, which leaves room for its files to grow. */
const SLICE_TARGET_SECONDS = 10 * 60;

/** These run one file at a time, on a quiet machine. */
const FULL_RUN_ONLY: readonly ProjectName[] = ["container-long", "solo"];
/** These repeat one operation for many minutes, so each would take most of a slice. */
const SOAK_FILES: readonly string[] = [
  "test/agents/many-spawns.long.test.ts",
  "test/identity/auth-junk.long.test.ts",
  "test/identity/auth-memory.long.test.ts",
  "test/workflows/many-failed.long.test.ts",
  "test/workflows/workflow-differential.long.test.ts",
];

export const isFixed = (file: string): boolean => FIXED_FILES.includes(file) || QUICK.includes(projectOf(file));
export const isFullRunOnly = (file: string): boolean =>
  FULL_RUN_ONLY.includes(projectOf(file)) || SOAK_FILES.includes(file);

export const readCurrentSlice = (): number => Number(readFileSync(CURRENT_SLICE_FILE, "utf8"));

export function sliceNumbers(schedule: Durations): number[] {
  const used = [...schedule.values()].flatMap(({ slice }) => slice ?? []);
  return [...new Set([FIXED_SLICE, ...used])].toSorted((a, b) => a - b);
}

export function filesInSlice(schedule: Durations, slice: number): string[] {
  return [...schedule.keys()].filter((file) =>
    slice === FIXED_SLICE ? isFixed(file) : schedule.get(file)?.slice === slice,
  );
}

export const isMeasured = (durations: Durations, file: string): boolean =>
  typeof durations.get(file)?.seconds === "number";

/** The file's recorded duration, or the time that is reserved for an unmeasured file of its kind. */
export const plannedSeconds = (durations: Durations, file: string): number =>
  durations.get(file)?.seconds ?? groupOf(file).reservedSeconds;

/** Estimates the time of a run on two cores. Groups run in turn, and none ends before its longest file. */
export function estimateSeconds(durations: Durations, files: readonly string[]): number {
  let total = 0;
  for (const [{ filesAtOnce }, members] of Map.groupBy(files, groupOf)) {
    const seconds = members.map((file) => plannedSeconds(durations, file));
    total += Math.max(...seconds, seconds.reduce((sum, each) => sum + each) / filesAtOnce);
  }
  return total;
}

/** Returns an entry for each of `files`. `measured` has new durations, in seconds. */
export function scheduleOf(
  files: readonly string[],
  recorded: Durations,
  measured: ReadonlyMap<string, number> = new Map(),
): Durations {
  const needsSlice = (file: string): boolean => !isFixed(file) && !isFullRunOnly(file);
  const schedule = new Map<string, Entry>();
  for (const file of files) {
    const { seconds = null, slice } = recorded.get(file) ?? {};
    const keepsSlice = needsSlice(file) && slice !== FIXED_SLICE;
    schedule.set(file, { seconds: measured.get(file) ?? seconds, slice: keepsSlice ? slice : undefined });
  }
  const isOverBudget = (slice: number): boolean =>
    estimateSeconds(schedule, filesInSlice(schedule, slice)) > SLICE_BUDGET_SECONDS;
  for (const [file, { seconds, slice }] of schedule) {
    if (!needsSlice(file)) continue;
    const mustMove = slice === undefined || (measured.has(file) && isOverBudget(slice));
    if (mustMove) schedule.set(file, { seconds, slice: firstSliceWithRoom(schedule, file) });
  }
  return schedule;
}

/** Like `scheduleOf`, but ignores the recorded slices. */
export function rebalance(files: readonly string[], recorded: Durations): Durations {
  // Each slice gets a sample of all features. Measured files come first, so that their slices' times are known.
  const ordered = files
    .toSorted((a, b) => crc32(a) - crc32(b))
    .toSorted((a, b) => groupOf(a).order - groupOf(b).order)
    .toSorted((a, b) => Number(isMeasured(recorded, b)) - Number(isMeasured(recorded, a)));
  return scheduleOf(ordered, new Map([...recorded].map(([file, { seconds }]) => [file, { seconds }])));
}

/** A slice has the files of one group, because cores are idle whenever a group is ending. */
function firstSliceWithRoom(schedule: Durations, file: string): number {
  for (let slice = FIXED_SLICE + 1; ; slice += 1) {
    const others = filesInSlice(schedule, slice).filter((other) => other !== file);
    if (others.length === 0) return slice;
    const hasGroup = others.some((other) => groupOf(other) === groupOf(file));
    // A file that is longer than the target still leaves room for others to run beside it.
    const limit = Math.max(SLICE_TARGET_SECONDS, ...others.map((other) => plannedSeconds(schedule, other)));
    if (hasGroup && estimateSeconds(schedule, [...others, file]) <= limit) return slice;
  }
}
