/** Checks that some command runs every test file, and that the files of every landing fit in their time. */
import { estimateSeconds } from "../test/cost.ts";
import { DURATIONS_FILE, isMeasured, parseDurations } from "../test/durations.ts";
import { projectsOf } from "../test/suites.ts";
import { LANDING_BUDGET_SECONDS, MAIN_FILES, RELEASE_FILES, filesInTier, isMain, tiersOf } from "../test/tiers.ts";
import type { Finding, Tree } from "./tree.ts";

const TEST_FILE = /\.(?:test|spec)\.tsx?$/;

export function checkSchedule(tree: Tree): Finding {
  const files = tree.files.filter((file) => TEST_FILE.test(file));
  const misplaced = files.filter((file) => projectsOf(file).length !== 1);
  if (misplaced.length > 0) return { problems: misplaced.map(describeMisplaced) };

  const durations = parseDurations(tree.read(DURATIONS_FILE));
  const tiers = tiersOf(files, durations);
  const missing = [...MAIN_FILES, ...RELEASE_FILES].filter((file) => !tiers.has(file));
  const problems = missing.map((file) => `${file} does not exist; update scripts/test/tiers.ts or end-to-end.ts`);

  const mainSeconds = Math.round(estimateSeconds(durations, files.filter(isMain)));
  if (mainSeconds > LANDING_BUDGET_SECONDS) {
    problems.push(
      `The main files take ${mainSeconds} s, and a landing's budget is ${LANDING_BUDGET_SECONDS} s; give a file the suffix .slow, or speed it up and run npm run test:record -- FILE`,
    );
  }

  const unmeasured = files.filter((file) => !isMeasured(durations, file)).length;
  const landing = filesInTier(tiers, "landing").length;
  return { problems, note: `${files.length} test files, ${landing} at every landing, ${unmeasured} unmeasured` };
}

function describeMisplaced(file: string): string {
  const projects = projectsOf(file).join(" and ") || "no project";
  return `${file} belongs to ${projects} in scripts/test/suites.ts; move or rename it`;
}
