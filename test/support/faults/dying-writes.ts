/**
 * Preload (`--import`) that interrupts a program at durable write number `COTAL_TEST_WRITES`. Creating a file or link
 * and replacing a file count as writes. Files that already exist do not, so each rerun gets further.
 *
 * `COTAL_TEST_STRIKE` selects the fault: killed `after` the write, killed `before` it, or `stopped` before it.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

let left = Number(process.env["COTAL_TEST_WRITES"]);
const strike = process.env["COTAL_TEST_STRIKE"] ?? "after";

for (const name of ["linkSync", "renameSync", "symlinkSync"] as const) {
  const real = fs[name] as (...given: unknown[]) => void;
  fs[name] = (...given: unknown[]): void => {
    left -= 1;
    if (left === 0 && strike !== "after") process.kill(process.pid, strike === "stopped" ? "SIGSTOP" : "SIGKILL");
    real(...given);
    if (left === 0 && strike === "after") process.kill(process.pid, "SIGKILL");
  };
}
syncBuiltinESMExports();
