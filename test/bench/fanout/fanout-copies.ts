/**
 * Measures fan-out copies per second by member and channel count, using the delivery service's writer in a separate
 * process.
 *
 * The baseline writes the same number and size of messages to the same stream without batching. The sides alternate.
 */
import { type ChildProcess, fork } from "node:child_process";
import { join as joinPath } from "node:path";
import { jetstream } from "@nats-io/jetstream";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { Lifecycle } from "../../../shared/messaging/rows.ts";
import { type TestFanout, joining, startFanout } from "../../support/messaging/fanout.ts";
import { markerOf } from "../../support/messaging/stored-copies.ts";
import { BENCH, type FanoutSizes, IN_FLIGHT, TEXT } from "./fanout-sizes.ts";
import { pause, perSecond, pipelined } from "../live/jobs.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { inTurn } from "../support/rounds.ts";

const SPACE = "main";
/** Members per channel when the channel count varies. */
const FEW = 10;
const WRITER = joinPath(import.meta.dirname, "../../support/messaging/fanout-child.ts");
const NOTE = "a backlog, from the moment at which the writer claims it; bare: pipelined publishes";

export async function copies(report: Report, sizes: FanoutSizes): Promise<void> {
  const fanout = await startFanout();
  try {
    for (const members of sizes.members) {
      const channel = `rate${members}`;
      const joined = await membersOf(fanout, [channel], members);
      await rateOf(fanout, sizes, report, {
        about: { metric: `copies_rate_${members}`, unit: "1/s", aim: ">= 2.00", note: NOTE },
        channels: [channel],
        joined,
      });
    }
    for (const count of sizes.channels) {
      const channels = Array.from({ length: count }, (_, n) => `of${count}.n${n}`);
      const joined = await membersOf(fanout, channels, FEW);
      await rateOf(fanout, sizes, report, {
        about: { metric: `copies_rate_channels_${count}`, unit: "1/s", note: `${FEW} members in each channel` },
        channels,
        joined,
      });
    }
  } finally {
    await fanout.stop();
  }
  await lostOnKill(report, sizes);
}

/** Adds members to each channel, starting at the current position. */
async function membersOf(fanout: TestFanout, channels: readonly string[], each: number): Promise<Lifecycle[]> {
  const running = fanout.run();
  const cursor = await fanout.frontier();
  const joined: Lifecycle[] = [];
  const count = channels.length * each;
  await pipelined(count, IN_FLIGHT, async (n) => {
    const channel = channels[n % channels.length] ?? "";
    const who = await fanout.member(`m${count}_${channels.length}_${n}`);
    joined.push(who);
    await running.ask(joining(who, channel, cursor));
  });
  await running.stop();
  return joined;
}

type Rate = {
  readonly about: Metric;
  readonly channels: readonly string[];
  readonly joined: readonly Lifecycle[];
};

async function rateOf(
  fanout: TestFanout,
  { rounds, copies: count }: FanoutSizes,
  report: Report,
  { about, channels, joined }: Rate,
): Promise<void> {
  const subjects = joined.map(({ principal, uid }) => spaceSubjects(SPACE).dlv(principal, uid));
  const posts = Math.max(1, Math.floor((count * channels.length) / joined.length));
  const written = (posts * joined.length) / channels.length;
  const js = jetstream(fanout.nc);
  const ours = async (): Promise<number> => {
    let last = 0;
    await pipelined(posts, IN_FLIGHT, async (n) => {
      last = Math.max(last, await fanout.post(channels[n % channels.length] ?? "", TEXT));
    });
    const writer = fork(WRITER, [fanout.broker.url, "0", "before"]);
    await claimedBy(fanout, writer);
    const began = performance.now();
    await fanout.passed(last);
    const rate = perSecond(written, began);
    await endOf(writer);
    return rate;
  };
  const bare = async (): Promise<number> => {
    const body = await bodyOf(fanout, channels[0] ?? "");
    const began = performance.now();
    await pipelined(written, IN_FLIGHT, (n) => js.publish(subjects[n % subjects.length] ?? "", body));
    return perSecond(written, began);
  };
  const both = await inTurn(rounds, ours, bare);
  report(benchLine(BENCH, about, both.ours, both.bare), about);
}

/** Counts acknowledged copies that are missing after the broker is killed. */
async function lostOnKill(report: Report, { copies: count }: FanoutSizes): Promise<void> {
  const fanout = await startFanout();
  try {
    const channel = "kept";
    await membersOf(fanout, [channel], FEW);
    const { dlv } = spaceNames(SPACE);
    const stored = async (): Promise<number> => (await streamState(fanout.nc, dlv)).messages;
    const running = fanout.run();
    let last = 0;
    await pipelined(count / FEW, IN_FLIGHT, async () => {
      last = Math.max(last, await fanout.post(channel, TEXT));
    });
    await fanout.passed(last);
    await running.stop();
    const before = await stored();
    await fanout.broker.kill();
    await fanout.broker.restart();
    let after: number | undefined;
    while (after === undefined) {
      after = await stored().catch(() => undefined);
      if (after === undefined) await pause(100);
    }
    const about = { metric: "lost_on_kill", unit: "%", aim: "0", note: "of the confirmed, by a kill -9 of the broker" };
    report(benchLine(BENCH, about, [(100 * (before - after)) / before]), about);
  } finally {
    await fanout.stop();
  }
}

/** The process has started but has not begun writing. */
async function claimedBy({ nc }: TestFanout, { pid }: ChildProcess): Promise<void> {
  while ((await markerOf(nc))?.by !== `child${pid}`) await pause(2);
}

/** The post's bytes, which are the size of a copy. */
async function bodyOf(fanout: TestFanout, channel: string): Promise<Uint8Array> {
  const { chat } = spaceNames(SPACE);
  const entry = await leaderLast(fanout.nc, chat, fanout.posterSubject(channel));
  return entry?.data ?? new Uint8Array();
}

async function endOf(child: ChildProcess): Promise<void> {
  const ended = new Promise((resolve) => child.once("exit", resolve));
  child.kill("SIGTERM");
  await ended;
}
