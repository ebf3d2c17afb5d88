/**
 * `load`: the most agents for which the p99 stays under 100 ms, and the latency at half of Cotal's number. At a fixed
 * number that saturates the machine, latency would measure only the wait for a core. `load.ts` describes the agents.
 *
 * There are two baselines. The consumers of `files` survive a broker restart, as Cotal's do. Those of `memory` do not.
 */
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { LOAD_SIZES, failedSends, measure, missingMessages } from "./load.ts";
import { sized } from "../support/rounds.ts";
import { countOf, merged, shareOf } from "../support/spread.ts";

const BUDGET_MS = 100;
const MEMBERS = 25;
/** `first` is the number of channels with which a search begins. */
const SEARCH = { first: 16, probes: sized(3, 6), warmSeconds: sized(4, 15), seconds: sized(6, 20) };
/** A probe far beyond the capacity takes minutes to drain. */
const GROWTH = 1.5;
/** A baseline's search starts at `headroom` times Cotal's capacity. */
const BASELINES = [
  { variant: "files", suffix: "_files", headroom: 1 },
  { variant: "memory", suffix: "", headroom: 2 },
] as const;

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

type Variant = "ours" | "files" | "memory";

async function probe(variant: Variant, channels: number, { warmSeconds, seconds }: typeof SEARCH) {
  const side = variant === "ours" ? "ours" : "bare";
  const agents = channels * MEMBERS;
  const sizes = { ...LOAD_SIZES, warmSeconds, seconds, agents, channels, hasFileConsumers: variant === "files" };
  const start = performance.now();
  const { shifts, usage } = await measure(side, sizes);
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
  const elapsed = Math.round((performance.now() - start) / 1000);
  console.error(
    `${variant}, ${agents} agents: p99 ${p99.toFixed(1)} ms, ${failed} failed, ${missing} missing (${elapsed} s)`,
  );
  const deliveries = countOf(merged(shifts.map(({ shown }) => shown))) / seconds;
  return { times, usage, deliveries, passes: p99 < BUDGET_MS && failed === 0 && missing === 0 };
}

type Probe = Awaited<ReturnType<typeof probe>>;

/** Reports what the processes used in a probe. `agents` is only the first of the agents' processes. */
function reportUsage(report: Report, { usage, deliveries }: Probe, seconds: number): void {
  const single = (about: Metric, value: number): void => report(benchLine("load", about, [value]), about);
  single({ metric: "most_deliveries", unit: "1/s" }, deliveries);
  for (const { name, cpuMs, resident } of usage) {
    const note = name === "agents" ? `one of ${LOAD_SIZES.processes} processes` : "";
    single({ metric: `most_cpu_${name}`, unit: "% core", note }, cpuMs / seconds / 10);
    single({ metric: `most_rss_${name}`, unit: "MiB", note }, resident);
  }
}

const limitOf = ({ tooMany }: { readonly tooMany: number }): string =>
  tooMany === Infinity ? "no probe failed, so the limit is higher" : `${tooMany * MEMBERS} are too many`;

export async function loadCapacity(report: Report, sizes = SEARCH): Promise<void> {
  const search = (variant: Variant, first: number) =>
    searchCapacity(first, sizes.probes, async (channels) => (await probe(variant, channels, sizes)).passes);
  const compare = (about: Metric, value: number, baseline: number): void =>
    report(benchLine("load", about, [value], [baseline]), about);
  let largest: Probe | undefined;
  const ours = await searchCapacity(sizes.first, sizes.probes, async (channels) => {
    const result = await probe("ours", channels, sizes);
    if (result.passes) largest = result;
    return result.passes;
  });
  if (largest !== undefined) reportUsage(report, largest, sizes.seconds);
  const half = Math.max(1, Math.round(ours.most / 2));
  const oursAtHalf = await probe("ours", half, sizes);
  for (const { variant, suffix, headroom } of BASELINES) {
    const bare = await search(variant, Math.max(sizes.first, Math.round(headroom * ours.most)));
    const baseline = `bare: consumers in ${variant}`;
    const note = `Cotal: ${limitOf(ours)}; ${baseline}, ${limitOf(bare)}`;
    const capacity = { metric: `most_agents${suffix}`, unit: "", aim: "ratio >= 0.8", note };
    compare(capacity, ours.most * MEMBERS, bare.most * MEMBERS);
    const bareAtHalf = await probe(variant, half, sizes);
    for (const [name, value] of Object.entries(oursAtHalf.times)) {
      const latency = { metric: `half_${name}${suffix}`, unit: "ms", note: `${half * MEMBERS} agents; ${baseline}` };
      compare(latency, value, bareAtHalf.times[name]);
    }
  }
}
