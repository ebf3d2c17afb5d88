/**
 * `load --full`: runs 500 agents on one machine. Each sends once per second (40% posts, 60% direct messages) and reads its
 * inbox.
 *
 * The baseline uses plain nats.js with one stream, an in-memory consumer per agent and single pulls. It has no copies,
 * per-member permissions or presence. The broker, daemons and agents share the machine.
 */
import { type ChildProcess, fork } from "node:child_process";
import { join } from "node:path";
import { jetstreamManager } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/transport-node";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { markerOf } from "../../support/messaging/stored-copies.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { ask, endChild } from "../support/child.ts";
import { type SideName, pause } from "../live/jobs.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { type Crew, type Outage, type Shift, actorOf } from "./load-crew.ts";
import { cpuTimeMs, peakMiB, residentMiB } from "../support/resident.ts";
import { type Spread, countOf, merged, shareOf } from "../support/spread.ts";
import { storeCreds } from "../live/live-setup.ts";

export type LoadSizes = {
  readonly agents: number;
  readonly channels: number;
  readonly processes: number;
  /** Posts per ten sends. */
  readonly posts: number;
  /** The time between one agent's sends. Default: 1. */
  readonly everySeconds?: number;
  readonly limits?: Crew["limits"];
  readonly handlerMs?: number;
  readonly hasFileConsumers?: Crew["hasFileConsumers"];
  readonly seconds: number;
  readonly bareSeconds: number;
  /** The first seconds of sending are measured separately, because no cache is filled and no code is optimised yet. */
  readonly warmSeconds: number;
};

export const LOAD_SIZES: LoadSizes = {
  agents: 500,
  channels: 20,
  processes: 4,
  posts: 4,
  seconds: 60,
  bareSeconds: 20,
  warmSeconds: 5,
};

const BENCH = "load";
const SPACE = "main";
const STREAM = "BENCH_LOAD";
const TEXT_BYTES = 128;
const AGENTS = join(import.meta.dirname, "load-agents.ts");
const OPEN_MS = 600_000;
const MINT_AT_ONCE = 16;

const METRICS = {
  sent: { metric: "sent_rate", unit: "1/s", note: "posts and direct messages, each with a receipt" },
  shown: { metric: "shown_rate", unit: "1/s", note: "to readers, all together" },
  least: { metric: "shown_least", unit: "1/s", aim: ">= 10", note: "to the agent that was shown fewest" },
  receipt50: { metric: "receipt_p50", unit: "ms", aim: "<= 2" },
  receipt99: { metric: "receipt_p99", unit: "ms", aim: "ratio <= 2" },
  start99: { metric: "receipt_p99_start", unit: "ms", note: "in the warm-up, when all agents begin at once" },
  shown50: { metric: "shown_p50", unit: "ms", aim: "<= 2", note: "from the send to the reader" },
  shown99: { metric: "shown_p99", unit: "ms" },
  lag: { metric: "copies_behind", unit: "posts", aim: "<= 1000" },
  slowdown: { metric: "receipt_slowdown", unit: "x", aim: "<= 5", note: "p50, against a tenth of the agents" },
  failed: { metric: "failed", unit: "posts", aim: "0" },
  missing: {
    metric: "missing",
    unit: "",
    aim: "0",
    note: "undelivered after 3 s; unless both are 0, ignore the ratios",
  },
} as const satisfies Record<string, Metric>;

export const FAILED_AT_START: Metric = { metric: "failed_start", unit: "", aim: "0", note: "in the warm-up" };

export async function load(report: Report, sizes: LoadSizes = { ...LOAD_SIZES, warmSeconds: 20 }): Promise<void> {
  const ours = await measure("ours", sizes);
  const bare = await measure("bare", { ...sizes, seconds: sizes.bareSeconds });
  const channels = Math.ceil(sizes.channels / 10);
  const agents = (sizes.agents / sizes.channels) * channels;
  const tenth = await measure("ours", {
    ...sizes,
    agents,
    channels,
    seconds: sizes.bareSeconds / 2,
    warmSeconds: sizes.warmSeconds / 4,
  });
  reportTraffic(report, sizes, ours, bare);
  const single = (about: Metric, value: number): void => report(benchLine(BENCH, about, [value]), about);
  for (const { name, resident, peak } of ours.usage) {
    const trend = name === "agents" ? `; by quarter: ${byQuarter(ours, "resident").join(", ")}` : "";
    single({ metric: `rss_${name}`, unit: "MiB", note: `at the end; peak ${Math.round(peak)}${trend}` }, resident);
  }
  for (const { name, cpuMs } of ours.usage) {
    single({ metric: `cpu_${name}`, unit: "%", note: "of one core" }, cpuMs / ours.seconds / 10);
  }
  single(METRICS.slowdown, medianReceipt(ours) / medianReceipt(tenth));
}

export const medianReceipt = ({ shifts }: Measured): number =>
  shareOf(merged(shifts.map(({ receipt }) => receipt)), 0.5);

export const failedSends = (shifts: readonly Shift[]): number => shifts.reduce((sum, { failed }) => sum + failed, 0);

/** The resources used by one process. `agents` is the first of the agent processes. */
type Usage = { readonly name: string; readonly resident: number; readonly peak: number; readonly cpuMs: number };

export type Measured = {
  readonly warmUp: readonly Shift[];
  readonly shifts: readonly Shift[];
  readonly seconds: number;
  readonly samples: readonly Sample[];
  readonly usage: readonly Usage[];
};

/** Runs one side on a new broker, so that it inherits no backlog from another. */
export async function measure(side: SideName, sizes: LoadSizes): Promise<Measured> {
  const space = await startSpace({ delivery: side === "ours" });
  let agents: Crowd | undefined;
  try {
    const store = await space.store();
    if (side === "bare") await makeStream(store);
    agents = await crowd(space, side, sizes);
    const warmUp = await agents.run(sizes.warmSeconds);
    const stopSampling = await startSampling(store, agents.pid);
    const { broker, provisioner, delivery } = space;
    const pids = {
      broker: broker.pid(),
      provisioner: provisioner.pid(),
      delivery: side === "ours" ? delivery.pid() : undefined,
      agents: agents.pid,
    };
    const meters = Object.entries(pids).flatMap(([name, pid]) => (pid === undefined ? [] : [startMeter(name, pid)]));
    const shifts = await agents.run(sizes.seconds);
    return {
      warmUp,
      shifts,
      seconds: sizes.seconds,
      usage: meters.map((read) => read()),
      samples: await stopSampling(),
    };
  } finally {
    await agents?.end();
    await space.stop();
  }
}

function startMeter(name: string, pid: number): () => Usage {
  const before = cpuTimeMs(pid);
  return () => ({ name, resident: residentMiB(pid), peak: peakMiB(pid), cpuMs: cpuTimeMs(pid) - before });
}

type Crowd = {
  readonly run: (seconds: number, outage?: Outage) => Promise<Shift[]>;
  readonly pid: number | undefined;
  readonly end: () => Promise<void>;
};

/** Connects the agents. */
export async function crowd(space: TestSpace, side: SideName, sizes: LoadSizes): Promise<Crowd> {
  const creds = side === "ours" ? await mintAll(space, sizes) : [await storeCreds(space)];
  const each = Math.ceil(sizes.agents / sizes.processes);
  const children: ChildProcess[] = [];
  const end = async (): Promise<void> => {
    await Promise.all(children.map((child) => ask(child, "close", { kind: "close" }).catch(() => undefined)));
    await Promise.all(children.map(endChild));
  };
  try {
    for (let from = 0; from < sizes.agents; from += each) {
      const child = fork(AGENTS, { serialization: "advanced" });
      children.push(child);
      const mine = Array.from({ length: Math.min(each, sizes.agents - from) }, (_, n) => from + n);
      const channels = mine.map((agent) => channelOf(agent, sizes));
      const peers = mine.map((agent) => (agent + 1) % sizes.agents);
      const own = side === "ours" ? creds.slice(from, from + each) : creds;
      const crew: Crew = {
        side,
        url: space.url,
        creds: own,
        channels,
        peers,
        first: from,
        posts: sizes.posts,
        everySeconds: sizes.everySeconds ?? 1,
        limits: sizes.limits ?? {},
        handlerMs: sizes.handlerMs ?? 0,
        hasFileConsumers: sizes.hasFileConsumers ?? false,
        textBytes: TEXT_BYTES,
        stream: STREAM,
      };
      await ask(child, "open", { kind: "open", crew }, OPEN_MS);
    }
    const run = (seconds: number, outage?: Outage): Promise<Shift[]> =>
      Promise.all(
        children.map(
          (child) => ask(child, "run", { kind: "run", seconds, outage }, (seconds + 60) * 1000) as Promise<Shift>,
        ),
      );
    return { run, pid: children[0]?.pid, end };
  } catch (thrown) {
    await end();
    throw thrown;
  }
}

const channelOf = (agent: number, { channels }: LoadSizes): string => `load.c${agent % channels}`;

async function mintAll(space: TestSpace, { agents }: LoadSizes): Promise<string[]> {
  const texts: string[] = [];
  for (let from = 0; from < agents; from += MINT_AT_ONCE) {
    const some = Array.from({ length: Math.min(MINT_AT_ONCE, agents - from) }, (_, n) => actorOf(from + n));
    const minted = some.map((actor) => space.mint({ actor, subscribe: ["load.>"], publish: ["load.>"] }));
    texts.push(...(await Promise.all(minted)).map(({ text }) => text));
  }
  return texts;
}

/** CHAT retains 1,000 messages per sender and channel. The baseline retains as many per channel as it needs. */
async function makeStream(store: NatsConnection): Promise<void> {
  const { streams } = await jetstreamManager(store);
  const { config } = await streams.info(spaceNames(SPACE).chat);
  const { duplicate_window, storage, allow_direct } = config;
  await streams.add({ name: STREAM, subjects: [`${STREAM}.>`], duplicate_window, storage, allow_direct });
}

type Sample = {
  /** How many posts fan-out is behind. */
  readonly lag: number;
  /** The copies written so far, for all members. */
  readonly written: number;
  /** One member's unacknowledged copies. */
  readonly unread: number;
  /** The resident MiB of one process of agents. */
  readonly resident: number;
};

/** Takes samples until the returned function is called. */
async function startSampling(store: NatsConnection, pid: number | undefined): Promise<() => Promise<Sample[]>> {
  const { streams, consumers } = await jetstreamManager(store);
  const { dlv } = spaceNames(SPACE);
  const first = (await consumers.list(dlv).next()).find(({ name }) => name.includes(actorOf(0)));
  const samples: Sample[] = [];
  let isRunning = true;
  const run = async (): Promise<Sample[]> => {
    while (isRunning) {
      const { last_seq: last } = (await streams.info(spaceNames(SPACE).chat)).state;
      const lag = last - ((await markerOf(store))?.sequence ?? last);
      const written = (await streams.info(dlv)).state.last_seq;
      const member = first && (await consumers.info(dlv, first.name));
      const unread = member === undefined ? 0 : member.num_pending + member.num_ack_pending;
      samples.push({ lag: Math.max(0, lag), written, unread, resident: pid === undefined ? 0 : residentMiB(pid) });
      await pause(500);
    }
    return samples;
  };
  const running = run();
  running.catch(() => undefined);
  return () => {
    isRunning = false;
    return running;
  };
}

/** The highest value in each quarter of the run, which shows whether it grows. */
export function byQuarter({ samples }: Measured, field: keyof Sample): number[] {
  const peaks = [0, 0, 0, 0];
  for (const [index, sample] of samples.entries()) {
    const quarter = Math.floor((4 * index) / samples.length);
    peaks[quarter] = Math.max(peaks[quarter] ?? 0, Math.round(sample[field]));
  }
  return peaks;
}

function reportTraffic(report: Report, sizes: LoadSizes, ours: Measured, bare: Measured): void {
  const compare = (about: Metric, of: (side: Measured) => number): void =>
    report(benchLine(BENCH, about, [of(ours)], [of(bare)]), about);
  const all = (side: Measured, pick: (shift: Shift) => Spread): Spread => merged(side.shifts.map(pick));
  const sum = ({ shifts }: Measured, of: (shift: Shift) => number): number =>
    shifts.reduce((all, one) => all + of(one), 0);
  compare(METRICS.sent, (side) => sum(side, ({ posted, written }) => posted + written) / side.seconds);
  compare(METRICS.shown, (side) => countOf(all(side, ({ shown }) => shown)) / side.seconds);
  compare(METRICS.least, ({ shifts, seconds }) => Math.min(...shifts.flatMap(({ received }) => received)) / seconds);
  for (const [about, share, pick] of [
    [METRICS.receipt50, 0.5, (shift: Shift) => shift.receipt],
    [METRICS.receipt99, 0.99, (shift: Shift) => shift.receipt],
    [METRICS.shown50, 0.5, (shift: Shift) => shift.shown],
    [METRICS.shown99, 0.99, (shift: Shift) => shift.shown],
  ] as const) {
    compare(about, (side) => shareOf(all(side, pick), share));
  }
  compare(METRICS.start99, ({ warmUp }) => shareOf(merged(warmUp.map(({ receipt }) => receipt)), 0.99));
  const lags = byQuarter(ours, "lag");
  report(benchLine(BENCH, METRICS.lag, [Math.max(...lags)]), {
    ...METRICS.lag,
    note: `by quarter: ${lags.join(", ")}`,
  });
  compare(METRICS.failed, ({ shifts }) => failedSends(shifts));
  compare(FAILED_AT_START, ({ warmUp }) => failedSends(warmUp));
  compare(METRICS.missing, (side) => missingMessages(side === ours ? "ours" : "bare", sizes, side.shifts));
}

export function missingMessages(side: SideName, { agents, channels }: LoadSizes, shifts: readonly Shift[]): number {
  // A session does not show its own posts.
  const readers = agents / channels - (side === "ours" ? 1 : 0);
  return shifts.reduce((sum, { posted, written, shown }) => sum + posted * readers + written - countOf(shown), 0);
}
