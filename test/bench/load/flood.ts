/**
 * `flood`: other members' latency while one floods the space, against their latency just before, with default limits.
 *
 * Ten members take turns to start a read and a send every 10 ms. Nobody waits, so a stall counts against every
 * operation that it delays. `*_onset` is the slowest operation while the flood still has its burst allowance.
 */
import { fork } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Session, connect } from "../../../shared/sdk/index.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { ask, endChild } from "../support/child.ts";
import type { FloodOrder } from "./flood-member.ts";
import { pipelined } from "../live/jobs.ts";
import { type Report, benchLine, percentile } from "../support/line.ts";
import { printRound } from "../support/rounds.ts";

const FLOOD_SIZES = { rounds: 3, onsetMs: 3000, measureMs: 5000 };
const INTERVAL_MS = 10;
const MEMBERS = 10;
const CHANNELS = { subscribe: ["past"], publish: ["past", "work", "noise"] };
const FLOODS = [
  ["requests", "small requests at full speed, ignoring replies"],
  ["pages", "reads of 500 posts, 64 at once"],
  ["posts", "posts, 64 at once"],
] as const;

type Samples = { readonly read: number[]; readonly send: number[]; failed: number };
type Round = Readonly<Record<"calm" | "onset" | "flooded", Samples>>;

export async function flood(report: Report, sizes = FLOOD_SIZES): Promise<void> {
  const space = await startSpace();
  const members: Session[] = [];
  let turn = 0;
  const member = (): Session => members[(turn += 1) % MEMBERS] as Session;
  try {
    while (members.length < MEMBERS) {
      const { text } = await space.mint({ actor: `member_${members.length}`, ...CHANNELS });
      members.push(await connect({ servers: [space.url], credentials: { kind: "static", text }, presence: false }));
    }
    await pipelined(500, 16, () => member().send("past", ".".repeat(100)));
    await pipelined(1500, 4, () => read(member()));
    for (const [kind, note] of FLOODS) {
      const rounds: Round[] = [];
      while (rounds.length < sizes.rounds) {
        const calm = await sample(member, sizes.measureMs);
        const stop = await startFlood(space, kind, `${kind}_${rounds.length}`);
        rounds.push({
          calm,
          onset: await sample(member, sizes.onsetMs),
          flooded: await sample(member, sizes.measureMs),
        });
        await stop();
        const { read: reads, send } = rounds.at(-1).flooded;
        const p99 = { read: percentile(reads, 0.99), send: percentile(send, 0.99) };
        printRound(rounds.length, sizes.rounds, { [kind]: p99 });
        // The flood's waiting requests must not slow the next baseline.
        await sample(member, sizes.measureMs);
      }
      reportRounds(report, kind, note, rounds);
    }
  } finally {
    await Promise.all(members.map((session) => session.close()));
    await space.stop();
  }
}

async function startFlood(space: TestSpace, kind: FloodOrder["kind"], actor: string): Promise<() => Promise<void>> {
  const order: FloodOrder = { kind, url: space.url, creds: (await space.mint({ actor, ...CHANNELS })).text };
  const child = fork(join(import.meta.dirname, "flood-member.ts"));
  await ask(child, "flood", order);
  return () => endChild(child);
}

const read = (member: Session): Promise<unknown> => member.history("past", { fromSeq: 1, limit: 10 });

async function sample(nextMember: () => Session, ms: number): Promise<Samples> {
  const samples: Samples = { read: [], send: [], failed: 0 };
  const time = async (into: number[], act: () => Promise<unknown>): Promise<void> => {
    const began = performance.now();
    await act().catch(() => (samples.failed += 1));
    into.push(performance.now() - began);
  };
  const started: Promise<void>[] = [];
  for (const end = performance.now() + ms; performance.now() < end; await sleep(INTERVAL_MS)) {
    const member = nextMember();
    started.push(time(samples.read, () => read(member)));
    started.push(time(samples.send, () => member.send("work", "x")));
  }
  await Promise.all(started);
  return samples;
}

function reportRounds(report: Report, kind: string, note: string, rounds: readonly Round[]): void {
  for (const operation of ["read", "send"] as const) {
    const about = { metric: `${kind}_${operation}_p99`, unit: "ms", aim: "<= 3", note: `${note}; bare: no flood` };
    const p99 = (phase: keyof Round): number[] => rounds.map((round) => percentile(round[phase][operation], 0.99));
    report(benchLine("flood", about, p99("flooded"), p99("calm")), about);
  }
  const slowest = { metric: `${kind}_onset`, unit: "ms" };
  report(
    benchLine(
      "flood",
      slowest,
      rounds.map(({ onset }) => Math.max(...onset.read, ...onset.send)),
    ),
    slowest,
  );
  const failed = { metric: `${kind}_failed`, unit: "count", aim: "0" };
  report(
    benchLine("flood", failed, [rounds.reduce((sum, { onset, flooded }) => sum + onset.failed + flooded.failed, 0)]),
    failed,
  );
}
