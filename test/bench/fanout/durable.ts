/**
 * `durable`: durable channels through the delivery service, beside the bare broker and other installed brokers. `fanout`
 * instead times the writer of copies alone, with more shapes of channels.
 */
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { until } from "../../support/until.ts";
import { complete, perSecond, pipelined } from "../live/jobs.ts";
import { type Report, benchLine } from "../support/line.ts";
import { inTurn } from "../support/rounds.ts";
import { others } from "./fanout-others.ts";
import { type FanoutSetup, SPACE, openFanoutSetup } from "./fanout-setup.ts";
import { FANOUT_SIZES, IN_FLIGHT, TEXT } from "./fanout-sizes.ts";
import { catchUp, latency } from "./fanout-whole.ts";

const BENCH = "durable";
const SIZES = { ...FANOUT_SIZES, copies: 50_000, members: [10, 100] };

export async function durable(report: Report): Promise<void> {
  const renamed: Report = (line, about) => report({ ...line, bench: BENCH }, about);
  const setup = await openFanoutSetup(TEXT);
  try {
    await latency(setup, SIZES, renamed);
    await catchUp(setup, SIZES, renamed);
    for (const members of SIZES.members) await copiesRate(setup, members, report);
    await lostOnKill(setup, report);
  } finally {
    await setup.close();
  }
  await others(renamed, SIZES, process.env);
}

/** The stream also holds the writer's markers, which do not count. */
async function storedCopies({ space }: FanoutSetup): Promise<number> {
  const { streams } = await jetstreamManager(await space.store());
  const { state } = await streams.info(spaceNames(SPACE).dlv, { subjects_filter: spaceSubjects(SPACE).dlvMarker(0) });
  const [markers = 0] = Object.values(state.subjects ?? {});
  return state.messages - markers;
}

/** From the first post until every offline member has every copy. */
async function copiesRate(setup: FanoutSetup, members: number, report: Report): Promise<void> {
  const channel = `bench.rate${members}`;
  const subjects: string[] = [];
  while (subjects.length < members) {
    const member = await setup.member(`rate${members}_${subjects.length}`);
    await setup.join(member, channel);
    subjects.push(spaceSubjects(SPACE).dlv(member.view.principal, member.view.uid));
  }
  const rateOf = (write: () => Promise<void>) => async (): Promise<number> => {
    const before = await storedCopies(setup);
    const began = performance.now();
    await write();
    const rate = perSecond(SIZES.copies, began);
    complete("copies", (await storedCopies(setup)) - before, SIZES.copies);
    return rate;
  };
  const js = jetstream(await setup.space.store());
  const body = setup.body(channel);
  const { ours, bare } = await inTurn(
    SIZES.rounds,
    rateOf(() => setup.post(channel, SIZES.copies / members)),
    rateOf(() => pipelined(SIZES.copies, IN_FLIGHT, (n) => js.publish(subjects[n % members], body))),
  );
  const about = { metric: `copies_rate_${members}`, unit: "1/s", note: "bare: js.publish of each copy" };
  report(benchLine(BENCH, about, ours, bare), about);
}

/** Kills the broker as soon as one more round of copies is stored, and counts how many of those are missing afterwards. */
async function lostOnKill(setup: FanoutSetup, report: Report): Promise<void> {
  const [members] = SIZES.members;
  await setup.post(`bench.rate${members}`, SIZES.copies / members);
  const before = await storedCopies(setup);
  await setup.space.broker.kill();
  // It would write missing copies again.
  await setup.delivery.kill();
  await setup.space.broker.restart();
  let after = 0;
  const count = async (): Promise<true> => {
    after = await storedCopies(setup);
    return true;
  };
  await until("the broker is back", () => count().catch(String));
  const about = { metric: "lost_on_kill", unit: "%", aim: "0", note: "of the confirmed, by a kill -9 of the broker" };
  report(benchLine(BENCH, about, [(100 * (before - after)) / SIZES.copies]), about);
}
