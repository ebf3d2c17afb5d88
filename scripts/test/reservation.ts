/** Decides how much of the machine a running file keeps for itself. See test/support/harness/admission.ts. */
import { type Durations, readDurations } from "./durations.ts";
import { groupOf } from "./suites.ts";

/** Recorded loads are averages, so a file gets this much more for its peaks. */
const HEADROOM = 1.25;

/** Returns `undefined` for a file that starts whenever a core is idle. An unmeasured cluster file reserves every core. */
export function reservedCores(file: string, recorded: () => Durations = readDurations): number | undefined {
  const { unmeasuredCores } = groupOf(file);
  if (unmeasuredCores === undefined) return undefined;
  const { seconds, cpuSeconds } = recorded().get(file) ?? {};
  return seconds === undefined || cpuSeconds === undefined ? unmeasuredCores : (HEADROOM * cpuSeconds) / seconds;
}
