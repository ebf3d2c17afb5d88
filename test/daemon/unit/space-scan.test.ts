import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { scanPause } from "../../../shared/daemon/space-scan.ts";

const PACE = { quickMs: 1, slowMs: 3_600_000, quickForMs: 3_600_000 };

function pauseIn(...names: string[]) {
  const folder = mkdtempSync(join(tmpdir(), "cotal-scan-"));
  const stopping = new AbortController();
  onTestFinished(() => {
    stopping.abort();
    rmSync(folder, { recursive: true });
  });
  return { folder, pause: scanPause(join(folder, ...names), stopping.signal, PACE) };
}

test("a new entry ends the slow pause, and the next pauses are quick", async () => {
  const { folder, pause } = pauseIn();
  const ended = pause().then(() => "ended");
  expect(await waitAtMost(ended, 50)).toBeUndefined();
  mkdirSync(join(folder, "lab"));
  expect(await ended).toBe("ended");
  await expect(pause()).resolves.toBeUndefined();
});

test("every pause is quick if the folder cannot be watched", async () => {
  await expect(pauseIn("missing").pause()).resolves.toBeUndefined();
});
