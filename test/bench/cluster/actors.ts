/**
 * `cluster`: what offline actors cost three brokers. It measures 200 online agents with nats.js alone, then with Cotal,
 * and then beside 1,800 actors whose inboxes sleep. `BENCH_ASLEEP` changes that number, and `BENCH_AWAKE` adds a last
 * stage, with that many of them woken.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { requestBearer } from "../../../shared/identity/client/exchange.ts";
import { expireTokens, isAsleep, setInboxReplicas } from "../../support/identity/inboxes.ts";
import { until } from "../../support/until.ts";
import { pause } from "../live/jobs.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { printRound, sized, timed } from "../support/rounds.ts";
import {
  type Agents,
  type Place,
  bareAgents,
  cotalAgents,
  credentialsOf,
  numbers,
  p99Ms,
  secondsUntilAllReceive,
} from "./agents.ts";
import { CORE_DAEMONS, type Deployment, startDeployment } from "./deployment.ts";

const ROUNDS = sized(1, 3);
const ONLINE = sized(50, 200);
const OFFLINE = Number(process.env["BENCH_ASLEEP"] ?? 9 * ONLINE);
const AWAKE = Number(process.env["BENCH_AWAKE"] ?? 0);
const SETTLE_MS = 8000;
const IDLE_MS = 10_000;
const CHANGE_MS = 300_000;
const TIMED_WAKES = 20;

const METRICS = [
  { metric: "brokerCpu", unit: "% core", note: "idle, all three brokers" },
  { metric: "daemonCpu", unit: "% core", note: "idle" },
  { metric: "brokerMemory", unit: "MiB" },
  { metric: "groups", unit: "" },
  { metric: "p99", unit: "ms", note: "from a send to its reader, while each agent sends once in two seconds" },
  {
    metric: "recovery",
    unit: "s",
    note: "from killing their stream's leader until every online agent receives messages",
  },
] as const;
type Round = Record<(typeof METRICS)[number]["metric"], number>;

export async function clusterActors(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const cluster = await startDeployment(cleanup);
  await cluster.serve(CORE_DAEMONS);
  const place = { state: cluster.state, servers: cluster.servers, space: "main" };
  const compare = (suffix: string, ours: Round[], others: Round[], baseline: string, aim?: string): void => {
    for (const { metric, unit, ...rest } of METRICS) {
      const note = [...("note" in rest ? [rest.note] : []), `bare: ${baseline}`].join("; ");
      const hasAim = aim !== undefined && (metric === "brokerCpu" || metric === "recovery");
      const about: Metric = { metric: `${metric}_${suffix}`, unit, note, ...(hasAim && { aim }) };
      const column = (rounds: Round[]): number[] => rounds.map((round) => round[metric]);
      report(benchLine("cluster", about, column(ours), column(others)), about);
    }
  };

  const bare = await bareAgents(place, ONLINE);
  const bareRounds = await measure(cluster, bare);
  await bare.close();

  const agents = await cotalAgents(place, ONLINE);
  cleanup.defer(agents.close);
  const alone = await measure(cluster, agents);
  compare(`${ONLINE}`, alone, bareRounds, "nats.js on the same brokers, beside the idle space");

  if (OFFLINE === 0) return;
  await addSleepingActors(cluster, place);
  compare(`${ONLINE + OFFLINE}`, await measure(cluster, agents), alone, `${ONLINE} alone`, "ratio <= 1.3");

  const exchanges = (): Promise<number[]> =>
    mapConcurrent(numbers(TIMED_WAKES), 1, (n) => timed(() => signIn(place, n)));
  const about = { metric: "wake", unit: "ms", note: "the token exchange of a sleeping actor; bare: its next one" };
  report(benchLine("cluster", about, await exchanges(), await exchanges()), about);

  if (AWAKE === 0) return;
  await mapConcurrent(numbers(AWAKE), 4, (n) => signIn(place, n));
  compare(`awake_${AWAKE}`, await measure(cluster, agents), alone, `${ONLINE} alone`);
}

async function measure(cluster: Deployment, agents: Agents): Promise<Round[]> {
  const calm = [];
  await pause(SETTLE_MS);
  for (const _ of numbers(ROUNDS)) {
    const usage = await cluster.meter(IDLE_MS);
    calm.push({ ...usage, groups: await cluster.raftGroups(), p99: await p99Ms(agents, agents.count / 2, 5) });
  }
  const rounds: Round[] = [];
  for (const [index, round] of calm.entries()) {
    rounds.push({
      ...round,
      recovery: await cluster.withoutLeaderOf(agents.stream, () => secondsUntilAllReceive(agents)),
    });
    printRound(index + 1, ROUNDS, rounds.at(-1));
  }
  return rounds;
}

async function signIn(place: Place, number: number) {
  const { exchange, idToken, actor, space } = await credentialsOf(place, "off", number);
  const at = typeof exchange === "function" ? exchange() : exchange;
  return retry({ retryIf: () => true, attempts: 10, delay: 1000 }, async () =>
    requestBearer(at, { space, actor, idToken: await idToken() }),
  );
}

/** Each signs in once. Their inboxes begin with one replica, or all would need Raft groups together. */
async function addSleepingActors(cluster: Deployment, place: Place): Promise<void> {
  const store = await cluster.store();
  const groups = await cluster.raftGroups();
  await setInboxReplicas(store, 1);
  const uids = await mapConcurrent(numbers(OFFLINE), 16, async (number) => (await signIn(place, number)).lifecycleUid);
  for (const uid of uids) await expireTokens(store, uid);
  for (const uid of uids) await until("the inbox sleeps", () => isAsleep(store, uid), CHANGE_MS);
  await setInboxReplicas(store, 3);
  await until("the others have their replicas", async () => (await cluster.raftGroups()) === groups, CHANGE_MS);
}
