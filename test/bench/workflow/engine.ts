/** What the `workflow` benchmark needs from each side, and the measurements that it makes on both. */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { median } from "../support/line.ts";

export type Engine = {
  /** Starts a run of sequential steps and waits for its result. */
  readonly run: (steps: number) => Promise<void>;
  /** Returns and clears the times, in milliseconds, at which the called service received its requests. */
  readonly arrivals: () => Promise<number[]>;
  /** Lets a run perform its steps and leave memory. The returned function wakes it and waits for its result. */
  readonly suspend: (steps: number) => Promise<() => Promise<void>>;
};

export const RESULT = "x".repeat(256);

async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}

/** Steps per second, from the first start to the last result. */
export async function stepsRate(engine: Engine, runs: number, atOnce: number, steps: number): Promise<number> {
  await engine.arrivals();
  const ms = await timeMs(() => mapConcurrent(Array.from({ length: runs }), atOnce, () => engine.run(steps)));
  const { length } = await engine.arrivals();
  if (length !== runs * steps) throw new Error(`the service received ${length} calls instead of ${runs * steps}`);
  return (length * 1000) / ms;
}

/** The median time from one step of a run to the next. */
export async function stepMs(engine: Engine, steps: number): Promise<number> {
  await engine.arrivals();
  await engine.run(steps);
  const times = await engine.arrivals();
  return median(times.slice(1).map((at, index) => at - (times[index] ?? at)));
}

export const replayMs = async (engine: Engine, steps: number): Promise<number> => timeMs(await engine.suspend(steps));
