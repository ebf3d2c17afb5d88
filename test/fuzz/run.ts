/** Fuzzes every parser in a child process with limited memory and time. */
import { mkdtempSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { expect } from "vitest";
import { TEST_SEED } from "../support/random/seeded.ts";

const MAX_HEAP_MIB = 256;

export async function expectNoParserFaults(runs: number, timeoutMs: number): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "cotal-fuzz-"));
  const args = [`--max-old-space-size=${MAX_HEAP_MIB}`, join(import.meta.dirname, "child.ts"), folder, String(runs)];
  const options = { timeout: timeoutMs, killSignal: "SIGKILL", reject: false } as const;
  const { stdout, stderr, exitCode, timedOut } = await execa(process.execPath, args, options);
  const ending = timedOut ? `not finished after ${timeoutMs} ms` : `exit code ${exitCode}`;
  const hint = `with COTAL_TEST_SEED=${TEST_SEED}; the failing inputs are in ${folder}\n${stderr}`;
  expect(exitCode === 0 && stdout === "" ? "" : `${stdout}\n${ending} ${hint}`).toBe("");
  rmdirSync(folder);
}
