/** Prints each tier's size and time. With `--files` or paths, it prints each file's tier, times and last pass. */
import { parseArgs } from "node:util";
import { estimateBatches, thoroughBatches, usualBatches } from "./test/batches.ts";
import { plannedSeconds, sum } from "./test/cost.ts";
import { isMeasured, readDurations } from "./test/durations.ts";
import { describePass, readLastPasses } from "./test/passes.ts";
import { allTestFiles } from "./test/suites.ts";
import { TIERS, type Tier, filesInTier, tiersOf } from "./test/tiers.ts";

const { values, positionals: paths } = parseArgs({
  options: { files: { type: "boolean" } },
  allowPositionals: true,
});
const durations = readDurations();
const tiers = tiersOf(allTestFiles(), durations);

function describeTier(tier: Tier): string {
  const files = filesInTier(tiers, tier);
  const batches = tier === "landing" ? usualBatches(files) : thoroughBatches(durations, files);
  const minutes = (estimateBatches(durations, batches) / 60).toFixed(1);
  const serial = (sum(files.map((file) => plannedSeconds(durations, file))) / 60).toFixed(0);
  const unmeasured = files.filter((file) => !isMeasured(durations, file)).length;
  return `${tier}: ${files.length} files, ${minutes} minutes on two cores (${serial} one by one), ${unmeasured} unmeasured`;
}

function printFiles(): void {
  const lastPass = readLastPasses(durations);
  for (const [file, tier] of tiers) {
    if (paths.length > 0 && !paths.some((path) => file.includes(path))) continue;
    const { seconds, cpuSeconds } = durations.get(file) ?? {};
    const time = seconds === undefined ? "unmeasured" : `${seconds} s`;
    const cpu = cpuSeconds === undefined ? "" : `, ${cpuSeconds} CPU s`;
    console.log(`${tier}  ${file} (${time}${cpu}): ${describePass(lastPass(file))}`);
  }
}

if (values.files === true || paths.length > 0) printFiles();
else console.log(TIERS.map(describeTier).join("\n"));
