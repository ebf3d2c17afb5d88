/**
 * Runs a fault test by hand, and exits with 1 after a violation. See README.md.
 *
 * `node test/cluster/main.ts [FAULT...] [--random COUNT] [--laptop] [--one-replica] [--calm SECONDS] [--limit SECONDS] [--logs DIR]`
 */
import { parseArgs } from "node:util";
import { randomFor } from "../support/random/seeded.ts";
import { namedFault, randomFaults } from "./support/faults.ts";
import { DEFAULT_LIMIT_MS, runTrial } from "./support/trial.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    random: { type: "string", default: "0" },
    laptop: { type: "boolean", default: false },
    "one-replica": { type: "boolean", default: false },
    calm: { type: "string", default: "0" },
    limit: { type: "string", default: String(DEFAULT_LIMIT_MS / 1000) },
    logs: { type: "string" },
  },
});

const { violations } = await runTrial({
  faults: [...positionals.map(namedFault), ...randomFaults(randomFor("faults"), Number(values.random))],
  hasLaptop: values.laptop,
  hasOneReplica: values["one-replica"],
  calmMs: Number(values.calm) * 1000,
  limitMs: Number(values.limit) * 1000,
  logs: values.logs,
});
for (const { rule, detail } of violations) console.log(`${rule}: ${detail}`);
console.log(`${violations.length} violations`);
process.exitCode = violations.length === 0 ? 0 : 1;
