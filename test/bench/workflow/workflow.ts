/**
 * `workflow`: durable steps that return 256 bytes, beside Restate. A metric's suffix says what it compares.
 *
 * Only `_http` and `_action` compare equal work, so the others need `--full`. A plain call is durable only for its
 * caller, like `ctx.run` around an HTTP request. An action is durable for its receiver too, like Restate's service call.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Report, benchLine } from "../support/line.ts";
import { isFull, printRound, sized } from "../support/rounds.ts";
import { withCotal } from "./cotal.ts";
import { type Engine, replayMs, stepMs, stepsRate } from "./engine.ts";
import { RESTATE_VERSION, withRestate } from "./restate.ts";

const ROUNDS = 3;
const AT_ONCE = 50;
/** Each side keeps working in the background after its turn. */
const SETTLE_MS = 5000;
/** Steps in a long run. The slower kinds of step get fewer. */
const LONG_RUN = { plain: 200, durable: 100 };

const MEASURES = {
  replay_1000: { unit: "ms", take: (engine: Engine) => replayMs(engine, 1000) },
  step_p50: { unit: "ms", take: (engine: Engine, steps: number) => stepMs(engine, 1.5 * steps) },
  steps_rate: { unit: "1/s", take: (engine: Engine, steps: number) => stepsRate(engine, AT_ONCE, AT_ONCE, steps) },
  steps_rate_20: { unit: "1/s", take: (engine: Engine) => stepsRate(engine, 2 * AT_ONCE, AT_ONCE, 20) },
};
type Measure = keyof typeof MEASURES;
const LIVE: readonly Measure[] = ["step_p50", "steps_rate", "steps_rate_20"];
const ALL: readonly Measure[] = ["replay_1000", ...LIVE];

const AIMS: Readonly<Record<string, string>> = {
  steps_rate_http: "ratio >= 1.5",
  steps_rate_20_http: "ratio >= 1",
  step_p50_http: "ratio <= 0.7",
  steps_rate_action: "ratio >= 1.5",
  replay_1000: "ratio <= 1",
};

/** One kind of step on one side, and its results so far. */
type Series = {
  readonly name: string;
  readonly round: () => Promise<void>;
  readonly values: ReadonlyMap<Measure, number[]>;
};

async function warmUp(name: string, engine: Engine, steps: number, measures: readonly Measure[]): Promise<Series> {
  await stepsRate(engine, 20, 10, steps / 2);
  const values = new Map(measures.map((measure): [Measure, number[]] => [measure, []]));
  const round = async (): Promise<void> => {
    for (const [measure, taken] of values) taken.push(await MEASURES[measure].take(engine, steps));
  };
  return { name, round, values };
}

async function alternate(...sides: (readonly Series[])[]): Promise<void> {
  for (let round = 0; round < ROUNDS; round += 1) {
    for (const side of sides) {
      if (sides.length > 1) await sleep(SETTLE_MS);
      for (const { name, round: take, values } of side) {
        await take();
        const taken = [...values].map(([measure, all]) => [measure, all.at(-1)]);
        printRound(round + 1, ROUNDS, { [name]: Object.fromEntries(taken) });
      }
    }
  }
}

export async function workflow(report: Report): Promise<void> {
  const compare = (ours: Series, theirs: Series, suffix: string, note: string): void => {
    for (const [measure, values] of ours.values) {
      const [metric, bare] = [measure + suffix, theirs.values.get(measure)];
      const aim = AIMS[metric];
      const about = { metric, unit: MEASURES[measure].unit, note, ...(aim !== undefined && { aim }) };
      if (bare !== undefined) report(benchLine("workflow", about, values, bare), about);
    }
  };
  const restate = await withRestate((engines) =>
    withCotal("default", async (callEngine, actionEngine) => {
      const calls = await warmUp("calls", callEngine, LONG_RUN.plain, sized(LIVE, ALL));
      const actions = await warmUp("actions", actionEngine, LONG_RUN.durable, LIVE);
      const http = await warmUp("Restate, HTTP", engines.http, LONG_RUN.plain, LIVE);
      const service = await warmUp("Restate, service calls", engines.service, LONG_RUN.durable, sized(LIVE, ALL));
      const inProcess = isFull ? [await warmUp("Restate, ctx.run", engines.inProcess, LONG_RUN.plain, ALL)] : [];
      await alternate([calls, actions], [http, ...inProcess, service]);
      compare(calls, http, "_http", `plain calls; bare: ctx.run around HTTP, on Restate ${RESTATE_VERSION}`);
      compare(actions, service, "_action", "actions; bare: Restate's service calls");
      for (const series of inProcess) {
        compare(calls, service, "", "plain calls; bare: Restate's service calls, which do more");
        compare(calls, series, "_ctx_run", "plain calls; bare: ctx.run without a request, which does less");
      }
      return { http, service };
    }),
  );
  await withCotal("1s", async (engine) => {
    const unsynced = await warmUp("unsynced calls", engine, LONG_RUN.plain, ["step_p50", "steps_rate"]);
    await alternate([unsynced]);
    compare(unsynced, restate.http, "_unsynced_http", "as _http, with COTAL_BROKER_SYNC=1s");
    if (isFull) compare(unsynced, restate.service, "_unsynced", "as without a suffix, with COTAL_BROKER_SYNC=1s");
  });
}
