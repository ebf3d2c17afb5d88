/** A supervised background loop never fails silently. */
import { describe, expect, test } from "vitest";
import { createBackoff } from "../../../shared/core/async/backoff.ts";
import { createHealth } from "../../../shared/daemon/process/health.ts";
import { type Loop, type LoopEnd, superviseLoop } from "../../../shared/daemon/process/supervise.ts";
import { createLog } from "../../../shared/daemon/process/log.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";

function keeper(run: (loop: Loop, round: number) => Promise<LoopEnd>, maxWaitMs = 2) {
  const lines: Record<string, unknown>[] = [];
  const log = createLog({
    service: "test",
    level: "trace",
    destination: { write: (line) => void lines.push(JSON.parse(line) as Record<string, unknown>) },
  });
  const health = createHealth();
  const fatal: unknown[] = [];
  let restarts = 0;
  let round = 0;
  const kept = superviseLoop("watch", (loop) => run(loop, (round += 1)), {
    health,
    log,
    backoff: createBackoff({ baseMs: maxWaitMs, capMs: maxWaitMs }),
    onFatal: (cause) => fatal.push(cause),
    onRestart: () => (restarts += 1),
  });
  return { kept, health, lines, fatal, restarts: () => restarts, rounds: () => round };
}

const untilStopped = ({ stopping }: Loop): Promise<LoopEnd> =>
  new Promise((end) => stopping.addEventListener("abort", () => end({ kind: "done" })));

test("restarts a loop that throws or requests it, and logs each restart", async () => {
  const { kept, lines, restarts, rounds } = keeper(async (_loop, round) => {
    if (round === 1) throw new Error("first");
    if (round === 2) return { kind: "retry", cause: new CotalError("unavailable", "second") };
    return { kind: "done" };
  });
  await kept.ended;
  expect([rounds(), restarts()]).toEqual([3, 2]);
  expect(lines.map(({ level, msg, loop }) => [level, msg, loop])).toEqual([
    ["warn", "Loop failed; restarting after a delay", "watch"],
    ["warn", "Loop failed; restarting after a delay", "watch"],
    ["info", "Loop finished", "watch"],
  ]);
  expect(lines[1]).toMatchObject({ failures: 2, err: { message: "second" } });
});

test("the health check fails at startup and during backoff, passes when ready and is removed when done", async () => {
  const seen: string[] = [];
  const state = (health: ReturnType<typeof createHealth>) => {
    const check = health.report().checks.find(({ name }) => name === "loop:watch");
    return check === undefined ? "gone" : `${check.ok} ${check.detail}`;
  };
  const one = keeper(async (loop, round) => {
    // The first run starts before the supervisor is returned.
    await Promise.resolve();
    seen.push(state(one.health));
    loop.ok("works");
    seen.push(state(one.health));
    loop.failing("limps", "help it");
    seen.push(state(one.health));
    return round === 1 ? { kind: "retry", cause: new Error("broke") } : { kind: "done" };
  });
  await one.kept.ended;
  seen.push(state(one.health));
  expect(seen).toEqual([
    "false no status reported yet",
    "true works",
    "false limps",
    "false broke",
    "true works",
    "false limps",
    "gone",
  ]);
});

test("a fatal error is propagated, logged and leaves the check failing", async () => {
  const cause = new CotalError("permission-denied", "the credential was revoked", { next: "renew it" });
  const { kept, health, lines, fatal, rounds } = keeper(async () => ({ kind: "fatal", cause }));
  await kept.ended;
  expect([fatal, rounds()]).toEqual([[cause], 1]);
  expect(lines.at(-1)).toMatchObject({ level: "fatal" });
  expect(health.report().checks).toMatchObject([{ ok: false, detail: "the credential was revoked", next: "renew it" }]);
});

describe("stopping", () => {
  test("signals the loop and waits for it", async () => {
    const { kept, health, rounds } = keeper(untilStopped);
    await Promise.resolve();
    await kept.stop();
    expect(rounds()).toBe(1);
    expect(health.report().checks).toEqual([]);
  });

  test("interrupts a backoff", async () => {
    const { kept, rounds } = keeper(async () => ({ kind: "retry", cause: new Error("x") }), 10_000_000);
    await new Promise((turn) => setImmediate(turn));
    await kept.stop();
    expect(rounds()).toBe(1);
  });

  test("does not restart a loop that exits, but still logs a fatal error", async () => {
    const quiet = keeper(async ({ stopping }) => {
      await new Promise((end) => stopping.addEventListener("abort", end));
      throw new Error("connection closed");
    });
    await Promise.resolve();
    await quiet.kept.stop();
    expect(quiet.lines).toEqual([]);
    const loud = keeper(async ({ stopping }) => {
      await new Promise((end) => stopping.addEventListener("abort", end));
      return { kind: "fatal", cause: new Error("lost data") };
    });
    await Promise.resolve();
    await loud.kept.stop();
    expect(loud.lines).toMatchObject([{ level: "error", err: { message: "lost data" } }]);
    expect(loud.fatal).toEqual([]);
  });

  test("is a no-op if already stopped or finished", async () => {
    const { kept } = keeper(async () => ({ kind: "done" }));
    await kept.ended;
    await Promise.all([kept.stop(), kept.stop()]);
    expect(kept.name).toBe("watch");
  });
});
