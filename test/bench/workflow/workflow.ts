/**
 * `workflow`: durable steps, beside Restate. On both sides a step is a call to a service in another process that
 * returns 256 bytes. The sides run one after the other, because each keeps working in the background after a round.
 */
import { type Metric, type Report, benchLine } from "../line.ts";
import { withCotal } from "./cotal.ts";
import { type Engine, replayMs, stepMs, stepsRate } from "./engine.ts";
import { RESTATE_VERSION, withRestate } from "./restate.ts";

type Measure = Metric & { readonly rounds: number; readonly take: (engine: Engine) => Promise<number> };
type Results = ReadonlyMap<Measure, number[]>;

const AT_ONCE = 50;

const RATE: Measure = {
  metric: "steps_rate",
  rounds: 1,
  unit: "1/s",
  aim: "ratio >= 1.5",
  take: (engine) => stepsRate(engine, AT_ONCE, AT_ONCE, 200),
};
const STEP: Measure = {
  metric: "step_p50",
  rounds: 3,
  unit: "ms",
  aim: "ratio <= 1",
  take: (engine) => stepMs(engine, 300),
};
const REPLAY: Measure = {
  metric: "replay_1000",
  rounds: 5,
  unit: "ms",
  aim: "ratio <= 1",
  take: (engine) => replayMs(engine, 1000),
};
const SHORT: Measure = {
  metric: "steps_rate_20",
  rounds: 1,
  unit: "1/s",
  take: (engine) => stepsRate(engine, 2 * AT_ONCE, AT_ONCE, 20),
};
const ALL = [REPLAY, STEP, RATE, SHORT];

const CALLS = `bare: Restate ${RESTATE_VERSION} with its default fsync on each log commit`;

async function measure(engine: Engine, measures: readonly Measure[]): Promise<Results> {
  await stepsRate(engine, 20, 10, 100);
  const results = new Map(measures.map((each): [Measure, number[]] => [each, []]));
  for (const [{ take, rounds }, values] of results) {
    for (let round = 0; round < rounds; round += 1) values.push(await take(engine));
  }
  return results;
}

export async function workflow(report: Report): Promise<void> {
  const compare = (ours: Results, theirs: Results, suffix: string, note: string): void => {
    for (const [each, values] of ours) {
      const about = { ...(suffix === "" ? each : { unit: each.unit }), metric: each.metric + suffix, note };
      report(benchLine("workflow", about, values, theirs.get(each)), about);
    }
  };
  const restate = await withRestate(async (calls, inProcess) => ({
    calls: await measure(calls, ALL),
    inProcess: await measure(inProcess, ALL),
  }));
  const ours = await withCotal("default", (engine) => measure(engine, ALL));
  compare(ours, restate.calls, "", `fsync every second; ${CALLS}`);
  compare(ours, restate.inProcess, "_ctx_run", "bare: Restate's in-process ctx.run, which calls no service");
  const synced = await withCotal("always", (engine) => measure(engine, [STEP, RATE]));
  compare(synced, restate.calls, "_sync", `sync_interval: always; ${CALLS}`);
}
