/**
 * `callout`: compares connect performance with a responder that does no authorisation.
 *
 * Both sides share one broker and run with one process, then two. Cotal makes leader reads of the ledger before and
 * after signing. The baseline only decodes, signs and replies.
 */
import { type CalloutSetup, type Crowd, openCalloutSetup } from "./callout-setup.ts";
import type { Taken } from "./callout-load.ts";
import type { SideName } from "../live/jobs.ts";
import { type Metric, type Report, benchLine, percentile } from "../support/line.ts";
import { type Both, inTurn, sized } from "../support/rounds.ts";

export type CalloutSizes = {
  readonly rounds: number;
  readonly crowd: Crowd;
  readonly connects: number;
  readonly latency: number;
  readonly exchanges: number;
};

export const CALLOUT_SIZES: CalloutSizes = {
  rounds: sized(3, 5),
  crowd: { people: 10, actors: 10 },
  connects: sized(1500, 4000),
  latency: 400,
  exchanges: 500,
};

const BENCH = "callout";
/** Enough to keep every process busy. */
const CROWDED = 64;
/** Low enough to avoid queueing delays. */
const CALM = 2;
const EXCHANGES = 16;

const METRICS = {
  rate: {
    metric: "connect_rate",
    unit: "1/s",
    aim: ">= 0.60",
    note: "64 at once; bare: decode, sign the same permissions, answer; no ledger",
  },
  p50: { metric: "connect_p50", unit: "ms", note: "2 at once, from the dial to the first answer inside" },
  p99: { metric: "connect_p99", unit: "ms" },
  exchange: {
    metric: "exchange_rate",
    unit: "1/s",
    note: "16 at once, enrolled before; bare: check the ID token, sign a bearer; no ledger, nothing durable",
  },
} as const satisfies Record<string, Metric>;

export async function callout(report: Report, sizes: CalloutSizes = CALLOUT_SIZES): Promise<void> {
  const setup = await openCalloutSetup(sizes.crowd);
  try {
    await measure(setup, sizes, report, "");
    await setup.addResponder();
    await measure(setup, sizes, report, "_two");
  } finally {
    await setup.close();
  }
}

async function measure(setup: CalloutSetup, sizes: CalloutSizes, report: Report, suffix: string): Promise<void> {
  const { rounds, connects, latency, exchanges } = sizes;
  const both = (run: (side: SideName) => Promise<Taken>): Promise<Both<Taken>> =>
    inTurn(
      rounds,
      () => run("ours"),
      () => run("bare"),
    );
  const tell = (about: Metric, { ours, bare }: Both<Taken>, figure: (taken: Taken) => number): void => {
    const named = { ...about, metric: `${about.metric}${suffix}` };
    report(benchLine(BENCH, named, ours.map(figure), bare.map(figure)), named);
  };
  const rate = ({ each, ms }: Taken): number => (each.length * 1000) / ms;
  const at =
    (share: number) =>
    ({ each }: Taken): number =>
      percentile(each, share);

  tell(METRICS.rate, await both((side) => setup.connects(side, { count: connects, inFlight: CROWDED })), rate);
  const calm = await both((side) => setup.connects(side, { count: latency, inFlight: CALM }));
  tell(METRICS.p50, calm, at(0.5));
  tell(METRICS.p99, calm, at(0.99));
  tell(METRICS.exchange, await both((side) => setup.exchanges(side, { count: exchanges, inFlight: EXCHANGES })), rate);
}
