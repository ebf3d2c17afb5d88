/** Estimates how long test files take on two cores, from their recorded times. */
import type { Durations } from "./durations.ts";
import { groupOf } from "./suites.ts";

/** The processor time that tests get per second. The rest goes to Vitest, or is idle while a file waits to start. */
const USABLE_CORES = 1.75;

/** The file's recorded duration, or the time that is reserved for an unmeasured file of its kind. */
export const plannedSeconds = (durations: Durations, file: string): number =>
  durations.get(file)?.seconds ?? groupOf(file).reservedSeconds;

/** How many seconds the file adds to a run of its group. It uses up either processor time or a worker. */
export function costOf(durations: Durations, file: string): number {
  const { filesAtOnce, mostFilesAtOnce } = groupOf(file);
  const seconds = plannedSeconds(durations, file);
  const cpuSeconds = durations.get(file)?.cpuSeconds;
  if (cpuSeconds === undefined) return seconds / filesAtOnce;
  return Math.min(seconds, Math.max(cpuSeconds / USABLE_CORES, seconds / mostFilesAtOnce));
}

/** Groups run in turn, and none ends before its longest file. */
export function estimateSeconds(durations: Durations, files: readonly string[]): number {
  let total = 0;
  for (const members of Map.groupBy(files, groupOf).values()) {
    const longest = Math.max(...members.map((file) => plannedSeconds(durations, file)));
    total += Math.max(longest, sum(members.map((file) => costOf(durations, file))));
  }
  return total;
}

/** Divides the files into `count` parts of similar cost. The result does not depend on the order of `files`. */
export function divide(durations: Durations, files: readonly string[], count: number): string[][] {
  const parts = Array.from({ length: count }, () => ({ files: [] as string[], seconds: 0 }));
  for (const file of cheapestFirst(durations, files).toReversed()) {
    const shortest = parts.reduce((a, b) => (b.seconds < a.seconds ? b : a));
    shortest.files.push(file);
    shortest.seconds += costOf(durations, file);
  }
  return parts.map((part) => part.files);
}

export const cheapestFirst = (durations: Durations, files: readonly string[]): string[] =>
  files.toSorted().toSorted((a, b) => costOf(durations, a) - costOf(durations, b));

export const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0);
