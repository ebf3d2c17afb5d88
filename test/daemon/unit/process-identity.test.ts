import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { findDescendants, killDescendants, markDescendants } from "../../../services/manager/runner/descendants.ts";
import { readOptional } from "../../../services/manager/runner/files.ts";
import {
  identify,
  isAlive,
  ownIdentity,
  signalProcess,
  startFromPs,
  terminateProcess,
  waitForProcessExit,
  watchProcess,
} from "../../../shared/daemon/process/process-identity.ts";

test("the start time that macOS uses does not depend on the time zone", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const [east, west] = ["JST-9", "PST8"].map((zone) => {
    vi.stubEnv("TZ", zone);
    return Date.parse(`${startFromPs(process.pid)} UTC`);
  });
  // On Linux, ps derives it from the boot time, which can move by a second.
  expect(Math.abs(Number(east) - Number(west))).toBeLessThanOrEqual(1000);
});

describe("off Linux", () => {
  /** Pretends to be macOS, with a `ps` that counts its calls and runs the real one until `fail` is called. */
  function offLinux() {
    const dir = mkdtempSync(join(tmpdir(), "cotal-ps-"));
    const script = `#!/bin/sh\necho >>${dir}/calls\n[ -e ${dir}/fail ] && exit 1\nPATH='${process.env["PATH"]}' exec ps "$@"\n`;
    writeFileSync(join(dir, "ps"), script, { mode: 0o755 });
    const { platform } = process;
    Object.defineProperty(process, "platform", { value: "darwin" });
    vi.stubEnv("PATH", `${dir}:${process.env["PATH"]}`);
    onTestFinished(() => {
      Object.defineProperty(process, "platform", { value: platform });
      vi.unstubAllEnvs();
      rmSync(dir, { recursive: true, maxRetries: 3 });
    });
    return {
      calls: () => readOptional(join(dir, "calls")).length,
      fail: () => writeFileSync(join(dir, "fail"), ""),
    };
  }

  function start(script = "exec sleep 300", env = {}) {
    const child = spawn("sh", ["-c", script], { env: { ...process.env, ...env } });
    onTestFinished(() => void child.kill("SIGKILL"));
    const identity = identify(child.pid ?? 0);
    if (identity === undefined) throw new Error("the process did not start");
    return { child, identity };
  }

  test("polling does not run ps each time, and notices an exit", async () => {
    const ps = offLinux();
    const { identity } = start();
    const isRunning = watchProcess(identity);
    for (let poll = 0; poll < 100; poll += 1) expect(isRunning()).toBe(true);
    await expect.poll(ps.calls).toBe(2);
    expect(await terminateProcess(identity, 30_000)).toBe(true);
    expect(isRunning()).toBe(false);
  });

  test("a reused PID and a zombie count as exited", async () => {
    offLinux();
    const { child, identity } = start("sleep 0 & echo $!; exec sleep 300");
    const earlier = { ...identity, start: "Mon Jan  1 00:00:00 2001" };
    expect(signalProcess(earlier, "SIGKILL")).toBe(false);
    expect(await waitForProcessExit(earlier, 30_000)).toBe(true);
    expect(isAlive(identity)).toBe(true);
    const zombie = Number(await once(child.stdout, "data"));
    await expect.poll(() => identify(zombie)).toBeUndefined();
  });

  test("while ps fails, a running process is neither dead nor signalled, and its exit is still noticed", async () => {
    const ps = offLinux();
    const { child, identity } = start();
    ps.fail();
    expect(isAlive(identity)).toBe(true);
    expect(await waitForProcessExit(identity, 300)).toBe(false);
    await expect(terminateProcess(identity, 100)).rejects.toThrow("ps failed");
    child.kill();
    expect(await waitForProcessExit(identity, 30_000)).toBe(true);
    expect(isAlive(identity)).toBe(false);
  });

  test("an agent's descendants are found by their marker and their parent", async () => {
    offLinux();
    const marked = start("env -i sleep 300 & echo $!; wait", markDescendants());
    const unmarked = Number(await once(marked.child.stdout, "data"));
    const other = start();
    const found = await findDescendants(ownIdentity(), []);
    expect(new Set(found.map(({ pid }) => pid))).toEqual(new Set([marked.identity.pid, unmarked]));
    expect(await killDescendants(ownIdentity(), [])).toEqual([]);
    expect([...found, other.identity].filter(isAlive)).toEqual([other.identity]);
  });
});
