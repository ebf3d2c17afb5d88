/**
 * Signed-in agents on three brokers, whose inboxes have one replica.
 *
 * `cluster-idle` compares what 200 idle agents cost the brokers with version 0.6.0. `cluster-online` adds agents up to
 * `BENCH_AGENTS`, kills one broker, and then all three. `BENCH_PULL_MS` and `BENCH_HEARTBEAT_MS` set the agents' limits.
 */
import { fork } from "node:child_process";
import { mkdtempSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { retry } from "../../../shared/core/async/retry.ts";
import { DEFAULT_LIMITS } from "../../../shared/sdk/index.ts";
import { savedBrokers, setInboxReplicas } from "../../support/identity/inboxes.ts";
import { BUILD_DIRECTORY } from "../../support/programs/programs.ts";
import { pause } from "../live/jobs.ts";
import { ask, endChild } from "../support/child.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { sized, timed } from "../support/rounds.ts";
import type { CrowdCounts, CrowdJob } from "./crowd-process.ts";
import { CORE_DAEMONS, cpuPercent, startDeployment } from "./deployment.ts";
import { dependenciesOf } from "../../upgrade/released-dependencies.ts";

const CHECKOUT = join(import.meta.dirname, "../../..");
const RELEASE = "d07077f6";
const FEW = 200;
const MANY = Number(process.env["BENCH_AGENTS"] ?? sized(400, 2000));
const LIMITS = {
  pullExpiresMs: Number(process.env["BENCH_PULL_MS"] ?? DEFAULT_LIMITS.pullExpiresMs),
  heartbeatMs: Number(process.env["BENCH_HEARTBEAT_MS"] ?? DEFAULT_LIMITS.heartbeatMs),
};
const SETTLE_MS = 15_000;
const METER_MS = 8000;
const LIMIT_MS = 900_000;
/** Longer than the ack wait, after which a message that was sent to a lost connection arrives again. */
const LATE_MS = 90_000;

async function startCrowd(cleanup: AsyncDisposableStack, root = CHECKOUT) {
  const cluster = await startDeployment(cleanup);
  await cluster.serve(CORE_DAEMONS);
  const store = await cluster.store();
  if (root === CHECKOUT) await setInboxReplicas(store, 1);
  const child = fork(join(import.meta.dirname, "crowd-process.ts"));
  cleanup.defer(() => endChild(child));
  const run = <T>(job: CrowdJob) => ask(child, job.name, job, LIMIT_MS) as Promise<T>;
  const place = { state: cluster.state, servers: cluster.servers, space: "main" };
  const grow = async (count: number): Promise<void> => {
    await run({ name: "grow", count, place, root, limits: root === CHECKOUT ? LIMITS : {} });
    await pause(SETTLE_MS);
  };
  return { cluster, store, run, grow, pid: Number(child.pid) };
}

export async function clusterIdle(report: Report): Promise<void> {
  const ours = await idleCpu(CHECKOUT);
  const root = mkdtempSync(join(tmpdir(), "release-"));
  await execa({ cwd: CHECKOUT, buffer: false })`git archive ${RELEASE}`.pipe`tar -x -C ${root}`;
  symlinkSync(await dependenciesOf(RELEASE), join(root, "node_modules"));
  await execa(process.execPath, [join(root, "scripts/build.ts"), "--js-only"]);
  const build = process.env[BUILD_DIRECTORY];
  process.env[BUILD_DIRECTORY] = join(root, "dist");
  const released = await idleCpu(root).finally(() => (process.env[BUILD_DIRECTORY] = build));
  const about = { metric: "broker_cpu", unit: "% core", aim: "<= 0.6", note: `${FEW} agents; bare: version 0.6.0` };
  report(benchLine("cluster-idle", about, ours, released), about);
}

async function idleCpu(root: string): Promise<number[]> {
  await using cleanup = new AsyncDisposableStack();
  const { cluster, grow } = await startCrowd(cleanup, root);
  await grow(FEW);
  const rounds: number[] = [];
  while (rounds.length < 3) rounds.push((await cluster.meter(METER_MS)).brokerCpu);
  return rounds;
}

export async function clusterOnline(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const { cluster, store, run, grow, pid } = await startCrowd(cleanup);
  const print = (metric: string, unit: string, value: number, rest: Partial<Metric> = {}): void =>
    report(benchLine("cluster-online", { metric, unit, ...rest }, [value]), { metric, unit, ...rest });
  const printCounts = async (stage: string): Promise<void> => {
    const isComplete = ({ missing, online }: CrowdCounts): boolean => missing === 0 && online >= MANY;
    const counts = await retry({ until: isComplete, delay: 5000, timeoutMs: LATE_MS }, () =>
      run<CrowdCounts>({ name: "counts" }),
    );
    for (const [name, count] of Object.entries(counts)) print(`${name}_${stage}`, "", count);
    if (counts.missing > 0 || counts.errors > 0) throw new Error("a message was lost, or an inbox loop has ended");
    if (counts.online < MANY) throw new Error(`only ${counts.online} of ${MANY} agents are online`);
  };

  for (const count of [FEW, MANY]) {
    await grow(count);
    const [usage, agentCpu] = await Promise.all([cluster.meter(METER_MS), cpuPercent([pid], METER_MS)]);
    print(`groups_${count}`, "", await cluster.raftGroups());
    print(`broker_cpu_${count}`, "% core", usage.brokerCpu);
    print(`daemon_cpu_${count}`, "% core", usage.daemonCpu);
    print(`agent_cpu_${count}`, "% core", agentCpu);
    print(`broker_memory_${count}`, "MiB", usage.brokerMemory);
    print(`call_p50_${count}`, "ms", await run<number>({ name: "call" }));
  }
  await run({ name: "post-all" });
  await printCounts("calm");

  await run({ name: "chatter", perSecond: 10, seconds: 20 });
  await pause(10_000);
  await cluster.withoutLeaderOf("DM_main", async (lost) => {
    const hasMoved = (brokers: (string | undefined)[]): boolean => brokers.every((name) => name && name !== lost);
    const moving = timed(() => retry({ retryIf: () => true, until: hasMoved, delay: 5000 }, () => savedBrokers(store)));
    const answeredMs = await timed(() => run({ name: "message-all" }));
    print("recreated", "s", (await moving) / 1000, { note: "from the kill until every consumer is on a live broker" });
    print("answered", "s", answeredMs / 1000, { aim: "<= 45", note: "until every agent has a new direct message" });
    await run({ name: "post-all" });
    await printCounts("kill");
  });

  await Promise.all(cluster.brokers.map((broker) => broker.kill()));
  await Promise.all(cluster.brokers.map((broker) => broker.restart()));
  print("returned", "s", (await timed(() => run({ name: "message-all" }))) / 1000, { note: "after all restarted" });
  await run({ name: "post-all" });
  await printCounts("restart");
}
