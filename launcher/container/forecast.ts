/** Estimates when each broker's disk and memory will be full, from the history that Prometheus has of their use. */
import { z } from "zod";

const DAY_SECONDS = 86_400;
const STEP_SECONDS = 60;
const MIN_SAMPLES = 5;

/** `disk` is the file system, and `store` the part of it that the broker may use. */
const Resource = z.enum(["disk", "store", "memory"]);

export const Forecast = z.object({
  server: z.string(),
  resource: Resource,
  /** Absent if the use is not growing. */
  daysLeft: z.number().optional(),
  /** The length of the history that the estimate is from. */
  observedSeconds: z.number(),
});
export type Forecast = z.infer<typeof Forecast>;

const Series = z.object({
  metric: z.object({ server: z.string(), resource: Resource }),
  values: z.array(z.tuple([z.number(), z.coerce.number()])),
});
const History = z.object({ data: z.object({ result: z.array(Series) }) });

export function historyQuery(nowSeconds: number): string {
  const range = `start=${nowSeconds - DAY_SECONDS}&end=${nowSeconds}&step=${STEP_SECONDS}`;
  return `/api/v1/query_range?query=cotal_proxy_broker_use_ratio&${range}`;
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** The slope of the least-squares line. */
function growthPerSecond(samples: z.infer<typeof Series>["values"], current: number): number {
  const middle = sum(samples.map(([time]) => time)) / samples.length;
  const covariance = sum(samples.map(([time, used]) => (time - middle) * (used - current)));
  return covariance / sum(samples.map(([time]) => (time - middle) ** 2));
}

/** A restart frees memory and may change the limits. It begins a new series, and those that have ended are ignored. */
export function forecasts(history: unknown, nowSeconds: number): Forecast[] {
  return History.parse(history).data.result.flatMap(({ metric, values }) => {
    const [[firstTime = 0] = [], [lastTime = 0, used = 0] = []] = [values[0], values.at(-1)];
    if (values.length < MIN_SAMPLES || lastTime < nowSeconds - STEP_SECONDS) return [];
    const growthPerDay = growthPerSecond(values, used) * DAY_SECONDS;
    const untilFull = growthPerDay > 0 ? (1 - used) / growthPerDay : undefined;
    return [{ ...metric, daysLeft: used >= 1 ? 0 : untilFull, observedSeconds: lastTime - firstTime }];
  });
}
