import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { type ChildOptions, trackChild } from "../../../launcher/processes/child.ts";
import { watchStart } from "../../../launcher/processes/start-limit.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import { pretendPlatform } from "../../support/programs/platform.ts";

test("a child that exits during start-up is not ready", async () => {
  const child = await trackChild({
    name: "example",
    log: "",
    process: spawn("sh", ["-c", "exit 70"]),
    untilReady: (ended) => new Promise((resolve) => ended.addEventListener("abort", () => resolve())),
    idleMs: 60_000,
    exitError: ({ code }) => new CotalError("internal", `exited with ${code}`),
  });
  await expect(child.ready).rejects.toThrow("exited with 70");
});

/** Starts a child that is ready only when `untilReady` says so. */
async function start(options: Partial<ChildOptions> = {}) {
  const child = await trackChild({
    name: "example",
    log: "",
    process: spawn("sleep", ["60"]),
    untilReady: () => new Promise(() => undefined),
    idleMs: 60,
    exitError: () => new CotalError("internal", "exited"),
    ...options,
  });
  onTestFinished(child.kill);
  return child;
}

/** Makes this process a starting one that is always working. On Linux it is, whenever it reads its own state. */
function work(settled: Promise<unknown>, maxMs?: number) {
  return watchStart(settled, { pid: process.pid, idleMs: 60, maxMs });
}

async function expectToOutlastIdleLimit(): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const reports: string[] = [];
  const working = work(promise);
  // Four reports take more checks than the idle limit.
  const onSlow = (why: string) => reports.push(why) === 4 && resolve();
  const waiting = await start({ untilReady: () => promise, onSlow });
  expect(await Promise.all([working, waiting.ready])).toEqual([undefined, undefined]);
  expect(reports[0]).toContain("still making progress");
}

test.runIf(process.platform === "linux")("start-up waits for a working process, and for one that depends on it", () =>
  expectToOutlastIdleLimit(),
);

test("off Linux, ps reports that a process is working", async () => {
  const bin = mkdtempSync(join(tmpdir(), "cotal-ps-"));
  const script = `case "$*" in *lstart*) echo 'S Mon 10:00';; *) printf 'Ss\\nR+\\n';; esac`;
  writeFileSync(join(bin, "ps"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  vi.stubEnv("PATH", `${bin}:${process.env["PATH"]}`);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(bin, { recursive: true });
  });
  pretendPlatform("darwin");
  await expectToOutlastIdleLimit();
});

test.each([process.platform, "darwin"])("on %s, start-up gives up on a child that makes no progress", async (name) => {
  pretendPlatform(name);
  await expect((await start()).ready).rejects.toThrow("example was not ready within");
});

test("start-up gives up on a process that works without end", async () => {
  expect(await work(new Promise(() => undefined), 50)).toEqual(expect.any(Number));
});
