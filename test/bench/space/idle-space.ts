/** `idle`: what a whole local space uses while nobody works in it, and how long it takes to start. */
import { mkdtempSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { readStackRecord } from "../../../shared/local/stack-record.ts";
import { SLEEP_AFTER_MS } from "../../../shared/local/space-use.ts";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { until } from "../../support/until.ts";
import { pause } from "../live/jobs.ts";
import { INSTALLED_CLI } from "../support/installation.ts";
import { type Report, benchLine } from "../support/line.ts";
import { proportionalMiB, schedulerCounts } from "../support/resident.ts";
import { printRound, sized } from "../support/rounds.ts";

const ROUNDS = sized(1, 3);
/** Long enough for the daemons to write their code caches. */
const WARM_UP_MS = 7000;
/** V8 collects the garbage of start-up in this time. */
const SETTLE_MS = 25_000;
const MEASURE_MS = 15_000;

const METRICS = [
  { metric: "idle_cpu", unit: "% core", note: "all processes of a space" },
  { metric: "idle_wakeups", unit: "/s", note: "times that one of their threads was scheduled" },
  { metric: "idle_pss", unit: "MiB" },
  { metric: "asleep_cpu", unit: "% core", note: "the same once the space sleeps" },
  { metric: "asleep_wakeups", unit: "/s", aim: "<= 100" },
  { metric: "asleep_pss", unit: "MiB", aim: "<= 150" },
  { metric: "wake_ms", unit: "ms", note: "cotal ps, which wakes it" },
  { metric: "up_ms", unit: "ms", note: "cotal up --detach with a new state directory" },
  { metric: "up_again_ms", unit: "ms", note: "the same after cotal down" },
] as const;
type Figures = Record<(typeof METRICS)[number]["metric"], number>;

export async function idleSpace(report: Report): Promise<void> {
  await measure(WARM_UP_MS, 0);
  const rounds: Figures[] = [];
  while (rounds.length < ROUNDS) {
    rounds.push(await measure(SETTLE_MS, MEASURE_MS));
    printRound(rounds.length, ROUNDS, rounds.at(-1));
  }
  for (const about of METRICS) {
    const values = rounds.map((round) => round[about.metric]);
    report(benchLine("idle", about, values), about);
  }
}

async function measure(settleMs: number, measureMs: number): Promise<Figures> {
  await using cleanup = new AsyncDisposableStack();
  const project = mkdtempSync(join(tmpdir(), "cotal-bench-"));
  cleanup.defer(() => rmSync(project, { recursive: true, force: true }));
  const state = join(project, "state");
  const port = String(await freePort());
  const time = async (...args: string[]): Promise<number> => {
    // Every Node process would parse these certificates, which most machines do not have.
    const options = { cwd: project, env: { COTAL_NOTIFY_DESKTOP: "off", NODE_EXTRA_CA_CERTS: "" } };
    return (await execa(process.execPath, [INSTALLED_CLI, ...args, "--state", state], options)).durationMs;
  };
  cleanup.defer(async () => {
    await time("down");
  });
  const upMs = await time("up", "--detach", "--port", port);

  const awake = await whileIdle(state, settleMs, measureMs);

  const past = new Date(Date.now() - SLEEP_AFTER_MS);
  utimesSync(launcherPaths(state).used("main"), past, past);
  await until("the daemons have stopped", () => readStackRecord(state)?.children.length === 1 || "some run", 120_000);
  const asleep = await whileIdle(state, settleMs, measureMs);
  const wakeMs = await time("ps");

  await time("down");
  return {
    idle_cpu: awake.cpu,
    idle_wakeups: awake.wakeups,
    idle_pss: awake.pss,
    asleep_cpu: asleep.cpu,
    asleep_wakeups: asleep.wakeups,
    asleep_pss: asleep.pss,
    wake_ms: wakeMs,
    up_ms: upMs,
    up_again_ms: await time("up", "--detach"),
  };
}

async function whileIdle(state: string, settleMs: number, measureMs: number) {
  await pause(settleMs);
  const stack = readStackRecord(state);
  if (stack === undefined) throw new Error("the space has stopped");
  const pids = [stack.launcher.pid, ...stack.children.map((child) => child.process.pid)];
  const before = schedulerCounts(pids);
  await pause(measureMs);
  const after = schedulerCounts(pids);
  const seconds = (after.atMs - before.atMs) / 1000;
  return {
    cpu: (after.cpuNs - before.cpuNs) / 1e7 / seconds,
    wakeups: (after.wakeups - before.wakeups) / seconds,
    pss: sum(pids.map(proportionalMiB)),
  };
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
