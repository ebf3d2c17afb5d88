/**
 * `load`: the most agents for which the p99 stays under 100 ms, and the latency at half of Cotal's number. At a fixed
 * number that saturates the machine, latency would measure only the wait for a core. `load.ts` describes the agents.
 */
import type { SideName } from "../live/jobs.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { LOAD_SIZES, failedSends, measure, missingMessages } from "./load.ts";
import { sized } from "../support/rounds.ts";
import { merged, shareOf } from "../support/spread.ts";

const BUDGET_MS = 100;
const MEMBERS = 25;
const FIRST_CHANNELS = 16;
const PROBES = sized(3, 6);
/** A probe far beyond the capacity takes minutes to drain. */
const GROWTH = 1.5;

/** Grows the count, and then bisects. Returns the largest count that passed, or 0, and the smallest that did not. */
export async function searchCapacity(first: number, probes: number, passes: (count: number) => Promise<boolean>) {
  let [most, tooMany, next] = [0, Infinity, first];
  for (let left = probes; left > 0 && next > most; left -= 1) {
    if (await passes(next)) most = next;
    else tooMany = next;
    next = tooMany === Infinity ? Math.ceil(GROWTH * most) : Math.floor((most + tooMany) / 2);
  }
  return { most, tooMany };
}

async function probe(side: SideName, channels: number) {
  const agents = channels * MEMBERS;
  const sizes = { ...LOAD_SIZES, agents, channels, warmSeconds: sized(4, 15), seconds: sized(6, 20) };
  const start = performance.now();
  const { shifts } = await measure(side, sizes);
  const at = (field: "receipt" | "shown", share: number): number =>
    shareOf(merged(shifts.map((shift) => shift[field])), share);
  const times = {
    receipt_p50: at("receipt", 0.5),
    receipt_p99: at("receipt", 0.99),
    shown_p50: at("shown", 0.5),
    shown_p99: at("shown", 0.99),
  };
  const [failed, missing] = [failedSends(shifts), missingMessages(side, sizes, shifts)];
  const p99 = Math.max(times.receipt_p99, times.shown_p99);
  const seconds = Math.round((performance.now() - start) / 1000);
  console.error(
    `${side}, ${agents} agents: p99 ${p99.toFixed(1)} ms, ${failed} failed, ${missing} missing (${seconds} s)`,
  );
  return { times, passes: p99 < BUDGET_MS && failed === 0 && missing === 0 };
}

export async function loadCapacity(report: Report): Promise<void> {
  const search = (side: SideName, first: number) =>
    searchCapacity(first, PROBES, async (channels) => (await probe(side, channels)).passes);
  const compare = (about: Metric, value: number, baseline: number): void =>
    report(benchLine("load", about, [value], [baseline]), about);
  const ours = await search("ours", FIRST_CHANNELS);
  const bare = await search("bare", Math.max(FIRST_CHANNELS, 2 * ours.most));
  const limitOf = ({ tooMany }: typeof ours): string =>
    tooMany === Infinity ? "no probe failed, so the limit is higher" : `${tooMany * MEMBERS} are too many`;
  const note = `Cotal: ${limitOf(ours)}; bare: ${limitOf(bare)}`;
  compare({ metric: "most_agents", unit: "", aim: "ratio >= 0.8", note }, ours.most * MEMBERS, bare.most * MEMBERS);
  const half = Math.max(1, Math.round(ours.most / 2));
  const [own, plain] = [await probe("ours", half), await probe("bare", half)];
  for (const [name, value] of Object.entries(own.times))
    compare({ metric: `half_${name}`, unit: "ms", note: `${half * MEMBERS} agents` }, value, plain.times[name]);
}
