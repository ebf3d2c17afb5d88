/**
 * Usage: migrating-process.ts DATA [N]
 * Migrates a manager's data directory, and prints its changes of files with the version that was stored before each. With
 * `N`, it kills itself just before the change with that index.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { migrateManagerData } from "../../../services/manager/migrations/index.ts";
import { readIfThere } from "../../../shared/core/files.ts";

const CHANGING = ["writeFileSync", "writeSync", "fsyncSync", "renameSync", "rmSync"] as const;
const [data = "", killAt] = process.argv.slice(2);
const versions: number[] = [];

for (const name of CHANGING) {
  const original = fs[name] as (...args: unknown[]) => unknown;
  const counted = (...args: unknown[]): unknown => {
    if (String(versions.length) === killAt) process.kill(process.pid, "SIGKILL");
    versions.push(Number(readIfThere(join(data, "data-version")) ?? 0));
    return original(...args);
  };
  Object.assign(fs, { [name]: counted });
}
syncBuiltinESMExports();

await migrateManagerData({ data, log: { info: () => undefined, warn: () => undefined } });
console.log(JSON.stringify(versions));
