/**
 * `npm run bench -- actions`: decisions and complete goals through the SDK, beside `actions-bare.ts` on the same broker.
 * On each side the caller, the writer and the executor are separate processes.
 */
import { fork } from "node:child_process";
import { join } from "node:path";
import { echo, jobsEndpoint, rawSubmission, refOf } from "../../support/endpoints/jobs-endpoint.ts";
import { expectSettled } from "../../support/endpoints/journal.ts";
import { startSpace } from "../../support/spaces/space.ts";
import { bareCaller } from "./actions-bare.ts";
import { ask, endChild } from "../support/child.ts";
import { type Metric, type Report, benchLine, median } from "../support/line.ts";
import { inTurn } from "../support/rounds.ts";

const SIZES = { rounds: 5, decisions: 2000, sequential: 150, stored: 2000 };
const IN_FLIGHT = 64;
const ARGS = { text: "x".repeat(128) };

type Operation = () => Promise<unknown>;
type Side = { readonly decide: Operation; readonly finish: Operation };

export async function actions(report: Report, sizes = SIZES): Promise<void> {
  const space = await startSpace();
  const [busy, idle] = await Promise.all([jobsEndpoint(space, "busy"), jobsEndpoint(space, "idle")]);
  const servers = ["host", "writer", "executor"].map((role) => ({
    role,
    child: fork(join(import.meta.dirname, "actions-server.ts")),
  }));
  try {
    const setup = { state: space.state, url: space.url, endpoint: busy.endpoint, text: busy.service.text };
    await Promise.all(servers.map(({ role, child }) => ask(child, role, { ...setup, role })));
    const [store, { drain }] = await Promise.all([space.store(), idle.host(echo)]);
    await expectSettled(store, idle.endpoint).then(drain);
    const [alice, bob] = await Promise.all([busy.caller("alice"), idle.caller("bob")]);
    const { data } = rawSubmission(refOf(alice.minted, busy.endpoint, "id"), { args: ARGS });
    const ours: Side = {
      decide: () => bob.submit(idle.endpoint, "run", ARGS),
      finish: async () => (await alice.submit(busy.endpoint, "run", ARGS)).result(),
    };
    await measure(report, sizes, ours, bareCaller(store, JSON.parse(data.toString()) as object));
  } finally {
    await Promise.all([busy.close(), idle.close(), ...servers.map(({ child }) => endChild(child))]);
    await space.stop();
  }
}

async function measure(
  report: Report,
  { rounds, decisions, sequential, stored }: typeof SIZES,
  ours: Side,
  bare: Side & { append: Operation },
): Promise<void> {
  const compare = async (metric: Metric, run: (side: Side) => Promise<number>): Promise<void> => {
    const results = await inTurn(
      rounds,
      () => run(ours),
      () => run(bare),
    );
    report(benchLine("actions", metric, results.ours, results.bare), metric);
  };
  const compareBoth = async (suffix: string): Promise<void> => {
    await compare({ metric: `decision_rate${suffix}`, unit: "1/s", aim: "≥ 0.7" }, (side) =>
      rate(decisions, side.decide),
    );
    await compare({ metric: `submit_to_result_p50${suffix}`, unit: "ms", aim: "≤ 1.5" }, (side) =>
      latency(sequential, side.finish),
    );
  };
  for (const side of [ours, bare]) await rate(stored, side.finish).then(() => rate(2 * decisions, side.decide));
  await compareBoth("");
  // These rounds bring the finished goals to ten times their number.
  await compare({ metric: "result_rate", unit: "1/s" }, (side) => rate((9 * stored) / (rounds + 1), side.finish));
  await compareBoth("_10x");
  const appends = await inTurn(
    rounds,
    () => rate(decisions, bare.append),
    () => latency(sequential, bare.append),
  );
  for (const [metric, unit, values] of [
    ["append_rate", "1/s", appends.ours],
    ["append_p50", "ms", appends.bare],
  ] as const) {
    report(benchLine("actions", { metric, unit }, values), { metric, unit, note: "plain appends with nats.js" });
  }
}

async function rate(count: number, run: Operation): Promise<number> {
  const started = performance.now();
  let left = count;
  const work = async (): Promise<void> => {
    while (left-- > 0) await run();
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, work));
  return (count * 1000) / (performance.now() - started);
}

async function latency(count: number, run: Operation): Promise<number> {
  const times: number[] = [];
  while (times.length < count) {
    const started = performance.now();
    await run();
    times.push(performance.now() - started);
  }
  return median(times);
}
