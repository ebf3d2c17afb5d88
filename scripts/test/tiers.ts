/**
 * Assigns each test file to the first tier that runs it: every landing, a release, or a change of its feature.
 *
 * Invariants
 * 1. The landing tier has the main files, and then the cheapest slow files that fit in its budget.
 * 2. A slow file without a recorded duration is taken first, so that new tests run and get measured.
 * 3. The release tier includes the landing tier.
 */
import { cheapestFirst, costOf, estimateSeconds } from "./cost.ts";
import { type Durations, isMeasured } from "./durations.ts";
import { END_TO_END } from "./end-to-end.ts";
import { GROUPS, QUICK, groupOf, projectOf } from "./suites.ts";

export const TIERS = ["landing", "release", "feature"] as const;
export type Tier = (typeof TIERS)[number];

/** `.ci/run` may take 30 minutes. Installing, checking and starting Vitest take five, and the rest is for slower machines. */
export const LANDING_BUDGET_SECONDS = 17 * 60;

/** Every landing runs these and the files of `npm test`, without their long cases. */
export const MAIN_FILES: ReadonlySet<string> = new Set([
  ...Object.values(END_TO_END).map(({ file }) => file),
  "test/coding/review/cli-review.slow.test.ts",
  "test/agent-programs/claude.slow.test.ts",
  "test/upgrade/projects.slow.test.ts",
  "test/cluster/week.slow.test.ts",
  // These are too slow for `npm test`, and cover code that most changes depend on.
  "test/agents/runner/delegation.slow.test.ts",
  "test/coding/task/unit/do.slow.test.ts",
  "test/coding/task/unit/workflow.slow.test.ts",
  "test/conformance/endpoint.slow.test.ts",
  "test/identity/edge.slow.test.ts",
]);

/** A release runs these and every `.slow.test.ts` file. */
export const RELEASE_FILES: ReadonlySet<string> = new Set([
  "test/upgrade/stored-data.long.test.ts",
  "test/upgrade/interrupted-runs.long.test.ts",
  "test/cluster/soak.solo.long.test.ts",
  "test/fuzz/fuzz.long.test.ts",
  "test/scripts/core-only.solo.long.test.ts",
]);

export const isMain = (file: string): boolean => MAIN_FILES.has(file) || QUICK.includes(projectOf(file));

/** Returns the tier of each of `files`, in their order. */
export function tiersOf(files: readonly string[], durations: Durations): ReadonlyMap<string, Tier> {
  const cheap = cheapFiles(files, durations);
  const tierOf = (file: string): Tier => {
    if (isMain(file) || cheap.has(file)) return "landing";
    return RELEASE_FILES.has(file) || file.endsWith(".slow.test.ts") ? "release" : "feature";
  };
  return new Map(files.map((file) => [file, tierOf(file)]));
}

/** The files that a run of the tier has. Those of the feature tier are the ones that no other tier runs. */
export function filesInTier(tiers: ReadonlyMap<string, Tier>, tier: Tier): string[] {
  const included: readonly Tier[] = tier === "release" ? ["landing", "release"] : [tier];
  return [...tiers].flatMap(([file, own]) => (included.includes(own) ? [file] : []));
}

/** Only the slow group's files are candidates. The other groups need an installed package, or take minutes. */
function cheapFiles(files: readonly string[], durations: Durations): ReadonlySet<string> {
  const candidates = files.filter((file) => !isMain(file) && groupOf(file) === GROUPS.slow);
  const isNew = (file: string): boolean => !isMeasured(durations, file) && file.endsWith(".slow.test.ts");
  const measured = candidates.filter((file) => isMeasured(durations, file));
  let secondsLeft = LANDING_BUDGET_SECONDS - estimateSeconds(durations, files.filter(isMain));
  const chosen = new Set<string>();
  for (const file of [...candidates.filter(isNew), ...cheapestFirst(durations, measured)]) {
    secondsLeft -= costOf(durations, file);
    if (secondsLeft < 0) break;
    chosen.add(file);
  }
  return chosen;
}
