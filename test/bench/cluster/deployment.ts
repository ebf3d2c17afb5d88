/** Three brokers and their daemons on one machine, with sign-in, and what they use of it. */
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { daemonMemory } from "../../../launcher/processes/daemon-memory.ts";
import { healthChecks } from "../../../launcher/processes/readyz.ts";
import { managerEnv } from "../../../launcher/stack/managed-agents.ts";
import { daemonEnv } from "../../../launcher/stack/settings.ts";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { streamSetup } from "../../../shared/core/broker/streams/ensure.ts";
import { createGather } from "../../../shared/core/broker/cluster/gather.ts";
import { isUnregistered } from "../../../shared/daemon/registration-check.ts";
import type { DaemonName } from "../../../shared/identity/keys/daemons.ts";
import { readClusterHealth } from "../../../shared/spaces/cluster-health.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { spawnDaemon, spawnSecondInstance } from "../../support/spaces/daemon-process.ts";
import { startBrokers } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";
import { pause } from "../live/jobs.ts";
import { residentMiB, schedulerCounts } from "../support/resident.ts";

export const CORE_DAEMONS: readonly DaemonName[] = ["provisioner", "auth", "delivery"];

const START_LIMIT_MS = 600_000;
const REJOIN_MS = 10_000;

export type Deployment = Awaited<ReturnType<typeof startDeployment>>;

/** CPU time is in percent of one core, and memory in MiB. Each is the sum over the processes. */
export type Usage = {
  readonly brokerCpu: number;
  readonly daemonCpu: number;
  readonly brokerMemory: number;
  readonly daemonMemory: number;
};

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export async function startDeployment(
  cleanup: AsyncDisposableStack,
  spaces: readonly string[] = ["main"],
  auth: "user" | "static" = "user",
) {
  const cluster = await startBrokers({ auth, cluster: true, spaces });
  cleanup.defer(cluster.stop);
  const { state, servers, brokers } = cluster;
  const daemons: { readonly name: DaemonName; readonly pid: number }[] = [];

  /** `served` is the value of `COTAL_SPACES`. */
  const startDaemon = async (name: DaemonName, served: string, isSecond: boolean): Promise<number> => {
    const port = await freePort();
    mkdirSync(dirname(launcherPaths(state).servingPort), { recursive: true });
    const env = {
      ...daemonEnv(name, state, servers.join(","), { auth, spaces }),
      ...daemonMemory(name).env,
      ...(name === "manager" && { ...managerEnv(state, undefined), COTAL_MANAGER_WORKSPACE: join(state, "..") }),
      COTAL_SPACES: served,
      COTAL_REPLICAS: "3",
      COTAL_HEALTH_PORT: String(port),
    };
    const daemon = (isSecond ? spawnSecondInstance : spawnDaemon)(name, env);
    cluster.defer(daemon.kill);
    daemons.push({ name, pid: daemon.pid });
    return port;
  };

  const meter = async (ms: number): Promise<Usage> => {
    const [brokerPids, daemonPids] = [brokers.map(({ pid }) => pid()), daemons.map(({ pid }) => pid)];
    const [brokerCpu, daemonCpu] = await Promise.all([cpuPercent(brokerPids, ms), cpuPercent(daemonPids, ms)]);
    const memory = (pids: number[]): number => sum(pids.map(residentMiB));
    return { brokerCpu, daemonCpu, brokerMemory: memory(brokerPids), daemonMemory: memory(daemonPids) };
  };

  const store = await cluster.openStore();
  const gather = createGather(store);

  /** A broker that has just restarted leads nothing, so killing any broker could have no effect. */
  const withoutLeaderOf = async <T>(stream: string, measure: (lost: string) => Promise<T>): Promise<T> => {
    const { cluster: group } = await retry({ retryIf: () => true, attempts: 10 }, () => streamSetup(store.nc, stream));
    const broker = brokers.find((_, index) => group.leader === `n${index}`);
    await broker.kill();
    const result = await measure(group.leader);
    await broker.restart();
    await pause(REJOIN_MS);
    return result;
  };

  return {
    ...cluster,
    daemons,
    meter,
    withoutLeaderOf,
    /** Starts `instances` of each daemon for these spaces, and resolves once the first of each serves them all. */
    serve: async (names: readonly DaemonName[], served: readonly string[] = spaces, instances: 1 | 2 = 1) => {
      const list = served === spaces ? "*" : served.join(",");
      const ports = await Promise.all(names.map((name) => startDaemon(name, list, false)));
      await untilServed(ports, served);
      if (instances === 2) for (const name of names) await startDaemon(name, list, true);
    },
    /** The most that one server holds. */
    raftGroups: async (): Promise<number> =>
      Math.max(...Object.values((await readClusterHealth(gather))?.raftGroups ?? {})),
  };
}

export async function cpuPercent(pids: readonly number[], ms: number): Promise<number> {
  const before = schedulerCounts(pids);
  await pause(ms);
  const after = schedulerCounts(pids);
  return (after.cpuNs - before.cpuNs) / 1e4 / (after.atMs - before.atMs);
}

async function untilServed(ports: readonly number[], spaces: readonly string[]): Promise<void> {
  for (const port of ports) {
    const unserved = async (): Promise<string[]> => {
      const checks = (await healthChecks(port)) ?? [];
      const passing = new Set(checks.filter(({ ok }) => ok).map(({ name }) => name));
      return spaces.filter((space) => !passing.has(`loop:space:${space}`) || isUnregistered(checks, space));
    };
    await until("every space is served", async () => (await unserved()).join() || true, START_LIMIT_MS);
  }
}
