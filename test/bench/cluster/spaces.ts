/**
 * `cluster-spaces`: what spaces cost three brokers while nobody uses them. Every daemon runs twice.
 */
import { signedIn } from "../../../shared/local/signed-in.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { DAEMON_NAMES } from "../../../shared/identity/keys/daemons.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { pause } from "../live/jobs.ts";
import { type Report, benchLine } from "../support/line.ts";
import { printRound, sized, timed } from "../support/rounds.ts";
import { numbers } from "./agents.ts";
import { type Deployment, startDeployment } from "./deployment.ts";

const ROUNDS = sized(1, 3);
const FEW = 3;
/** By default, the most that stay below the warning about Raft groups. */
const MANY = Number(process.env["BENCH_SPACES"] ?? 24);
/** The daemons check a space and collect garbage for some time after they have opened it. */
const SETTLE_MS = 45_000;
const IDLE_MS = 10_000;

const METRICS = [
  { metric: "cpu", unit: "% core", note: "brokers and daemons" },
  { metric: "brokerCpu", unit: "% core" },
  { metric: "daemonCpu", unit: "% core" },
  { metric: "brokerMemory", unit: "MiB" },
  { metric: "daemonMemory", unit: "MiB" },
  { metric: "groups", unit: "" },
] as const;
type Round = Record<(typeof METRICS)[number]["metric"], number>;

export async function clusterSpaces(report: Report): Promise<void> {
  for (const count of [FEW, MANY]) {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await start(cleanup, count);
    await pause(SETTLE_MS);
    const rounds = await idleRounds(cluster);
    for (const each of METRICS) {
      const about = { ...each, metric: `${each.metric}_${count}` };
      const values = rounds.map((round) => round[each.metric]);
      report(benchLine("cluster-spaces", about, values), about);
    }
    const note = "from killing a broker until an agent has signed in and posted in every space";
    const about = { metric: `recovery_${count}`, unit: "s", note };
    report(benchLine("cluster-spaces", about, await recoveries(cluster)), about);
  }
}

async function start(cleanup: AsyncDisposableStack, count: number): Promise<Deployment> {
  const spaces = numbers(count).map((n) => (n === 0 ? "main" : `space${n}`));
  const cluster = await startDeployment(cleanup, spaces);
  const ms = await timed(() => cluster.serve(DAEMON_NAMES, undefined, 2));
  console.error(`${count} spaces are served after ${Math.round(ms / 1000)} s`);
  return cluster;
}

async function idleRounds(cluster: Deployment): Promise<Round[]> {
  const rounds: Round[] = [];
  for (const round of numbers(ROUNDS)) {
    const usage = await cluster.meter(IDLE_MS);
    rounds.push({ ...usage, cpu: usage.brokerCpu + usage.daemonCpu, groups: await cluster.raftGroups() });
    printRound(round + 1, ROUNDS, rounds.at(-1));
  }
  return rounds;
}

async function recoveries(cluster: Deployment): Promise<number[]> {
  const { state, servers, spaces } = cluster;
  const post = async (space: string): Promise<void> => {
    const credentials = signedIn({ actor: "visitor", state, space });
    const session = await connect({ servers, credentials, presence: false, signal: AbortSignal.timeout(5000) });
    try {
      await session.send("general", "hello");
    } finally {
      await session.close();
    }
  };
  const policy = { retryIf: () => true, delay: 500, timeoutMs: 300_000 };
  const postEverywhere = () => mapConcurrent(spaces, spaces.length, (space) => retry(policy, () => post(space)));
  await postEverywhere();
  const seconds: number[] = [];
  for (const round of numbers(ROUNDS)) {
    seconds.push((await cluster.withoutLeaderOf("CHAT_main", () => timed(postEverywhere))) / 1000);
    printRound(round + 1, ROUNDS, { recovery: seconds.at(-1) });
  }
  return seconds;
}
