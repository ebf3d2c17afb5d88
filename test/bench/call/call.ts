/**
 * `call`: compares a typed call with a plain nats.js request on the same broker.
 *
 * Each server is a separate process and serves all sides. Cotal resolves the endpoint, pins digests and validates
 * arguments and replies, using realistic permissions. The baseline does none of that and is unrestricted.
 * `call_floor_*` uses nats.js with a call's subjects, permissions and payload, which separates the protocol's cost from
 * the implementation's.
 */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Route, endpointSubjects } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { bareCall, floorCaller, gatherBare } from "./call-bare.ts";
import { BARE_SILENT, COMMAND, ENDPOINT, SILENT, SPACE, TEXT } from "./call-contract.ts";
import { type CallSetup, openCallSetup } from "./call-setup.ts";
import { complete, perSecond, pipelined } from "../live/jobs.ts";
import { type Metric, type Report, benchLine, percentile } from "../support/line.ts";
import { type Both, inTurn } from "../support/rounds.ts";

export type CallSizes = {
  /** Warm-up calls of each kind. */
  readonly warm: number;
  readonly rounds: number;
  /** Sequential calls per round. */
  readonly latency: number;
  /** Calls per concurrent round. */
  readonly rate: number;
  readonly scatters: number;
  /** Instances per scatter call. */
  readonly instances: number;
  readonly resolves: number;
  /** Concurrent calls to a server that never replies. */
  readonly flight: number;
  readonly flights: number;
};

export const CALL_SIZES: CallSizes = {
  warm: 10_000,
  rounds: 9,
  latency: 1000,
  rate: 15_000,
  scatters: 20,
  instances: 100,
  resolves: 100,
  flight: 10_000,
  flights: 3,
};

const BENCH = "call";
const IN_FLIGHT = 64;
/** Maximum pending calls per connection. */
const MOST_PENDING = 1024;
const FLIGHT_MS = 1500;
const ARGS = { text: TEXT };

const METRICS = {
  floorP50: {
    metric: "call_floor_p50",
    unit: "ms",
    note: "nats.js alone, on a call's subjects, rows and bytes: what the contract costs; bare: nc.request",
  },
  p50: { metric: "call_p50", unit: "ms", aim: "<= 1.5", note: "resolved, checked, pinned; bare: nc.request" },
  floorRate: { metric: "call_floor_rate", unit: "1/s", note: `${IN_FLIGHT} at once` },
  rate: { metric: "call_rate", unit: "1/s", note: `${IN_FLIGHT} at once; bare: the same with nc.request` },
  rate4: { metric: "call_rate_4", unit: "1/s", note: "the same with four servers" },
  describe: { metric: "describe_ms", unit: "ms", note: "requested each time; bare: one request" },
  resolve: { metric: "resolve_ms", unit: "ms", note: "cold: describe, fetch, verify; bare: one request" },
  cached: { metric: "resolve_cached_ms", unit: "ms" },
  scatter: { metric: "scatter_100_ms", unit: "ms", note: "registry read included; bare: 100 replies to one request" },
  flight: {
    metric: "flight_10000_mb",
    unit: "MB",
    note: `heap held: ${MOST_PENDING} wait, the rest is refused; bare: all wait`,
  },
} as const satisfies Record<string, Metric>;

type Job = () => Promise<unknown>;

export async function call(report: Report, sizes: CallSizes = CALL_SIZES): Promise<void> {
  const setup = await openCallSetup(sizes.instances);
  const { open } = setup;
  const told = (metric: Metric, { ours, bare }: Both<number>): void =>
    report(benchLine(BENCH, metric, ours, bare), metric);
  const client = setup.newClient();
  const ours: Job = () => client.call(ENDPOINT, COMMAND, ARGS);
  const floor: Job = floorCaller(setup.nc, setup.caller, setup.inboxPrefix);
  const bare: Job = () => bareCall(open);
  const rounds = (measure: (job: Job) => Promise<number>, one: Job, other: Job): Promise<Both<number>> =>
    inTurn(
      sizes.rounds,
      () => measure(one),
      () => measure(other),
    );
  const latency = (job: Job): Promise<number> => p50(sizes.latency, job);
  const many = (job: Job): Promise<number> => rate(sizes.rate, job);
  const resolves = (job: Job): Promise<number> => p50(sizes.resolves, job);
  try {
    await setup.addServer();
    for (const job of [floor, ours, bare]) await pipelined(sizes.warm, IN_FLIGHT, job);
    told(METRICS.floorP50, await rounds(latency, floor, bare));
    told(METRICS.p50, await rounds(latency, ours, bare));
    told(METRICS.floorRate, await rounds(many, floor, bare));
    told(METRICS.rate, await rounds(many, ours, bare));
    for (let more = 1; more < 4; more += 1) await setup.addServer();
    told(METRICS.rate4, await rounds(many, ours, bare));
    told(METRICS.describe, await rounds(resolves, () => client.describe(ENDPOINT), bare));
    told(METRICS.resolve, await rounds(resolves, () => setup.newClient().resolve(ENDPOINT, COMMAND), bare));
    const { ours: cached } = await rounds(
      resolves,
      () => client.resolve(ENDPOINT, COMMAND),
      () => Promise.resolve(),
    );
    report(benchLine(BENCH, METRICS.cached, cached), METRICS.cached);
    await setup.startCrowd();
    const all: Job = async () => {
      const { answers } = await client.scatter(ENDPOINT, COMMAND, ARGS);
      complete("scatter", answers.length, sizes.instances);
    };
    const gathered = (job: Job): Promise<number> => p50(sizes.scatters, job);
    told(METRICS.scatter, await rounds(gathered, all, () => gatherBare(open, sizes.instances)));
    told(METRICS.flight, await flights(setup, sizes));
  } finally {
    await setup.close();
  }
}

export async function p50(count: number, one: Job): Promise<number> {
  const took: number[] = [];
  for (let done = 0; done < count; done += 1) {
    const began = performance.now();
    await one();
    took.push(performance.now() - began);
  }
  return percentile(took, 0.5);
}

export async function rate(count: number, one: Job, inFlight = IN_FLIGHT): Promise<number> {
  const began = performance.now();
  await pipelined(count, inFlight, one);
  return perSecond(count, began);
}

/** Measures the memory of unanswered calls and checks the pending limit. */
async function flights(
  { open, newTransport }: CallSetup,
  { flight, flights: count }: CallSizes,
): Promise<Both<number>> {
  // Without a subscriber the broker would immediately report no responders.
  const deaf = { callback: () => undefined };
  const subjects = [endpointSubjects(SPACE).serveOne(SILENT, COMMAND), BARE_SILENT];
  const silent = subjects.map((subject) => open.subscribe(subject, deaf));
  await open.flush();
  const transport = newTransport();
  const address = { route: Route.One, endpoint: SILENT, command: COMMAND } as const;
  const payload = JSON.stringify(ARGS);
  const both = await inTurn(
    count,
    () =>
      held(
        flight,
        () => transport.ask({ address, args: ARGS }, FLIGHT_MS),
        () => complete("calls that wait", transport.pending(), Math.min(flight, MOST_PENDING)),
      ),
    () => held(flight, () => open.request(BARE_SILENT, payload, { timeout: FLIGHT_MS })),
  );
  for (const subscription of silent) subscription.unsubscribe();
  return both;
}

/** Megabytes held by the pending calls. */
async function held(count: number, one: Job, look: () => void = () => undefined): Promise<number> {
  const before = heapUsed();
  const settled = Promise.allSettled(Array.from({ length: count }, one));
  await new Promise((resolve) => {
    setTimeout(resolve, FLIGHT_MS / 3);
  });
  look();
  const grown = heapUsed() - before;
  await settled;
  return Math.max(grown, 0) / 1e6;
}

/** Memory in use after garbage collection. */
function heapUsed(): number {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  collect();
  const { heapUsed: heap, external } = process.memoryUsage();
  return heap + external;
}
