/** Finds which builds of Cotal the daemons run. Only Prometheus reaches all of them, on every machine. */
import { z } from "zod";
import { DAEMONS, DAEMON_NAMES } from "../../shared/identity/keys/daemons.ts";

/** `build` is the digest of the image's source. It is absent for a daemon that is up and has no `cotal_build_info`. */
export const RunningBuild = z.object({ service: z.string(), build: z.string().optional() });
export type RunningBuild = z.infer<typeof RunningBuild>;

/** Longer than Prometheus goes on showing a removed container, so that one is never compared with its replacement. */
const MIN_AGE_SECONDS = 45;

const Series = z.object({
  metric: z.object({ job: z.string(), build: z.string().optional() }),
  values: z.array(z.unknown()),
});
const Answer = z.object({ data: z.object({ result: z.array(Series) }) });

/** Asks for two samples of each instance: the current one, and one from `MIN_AGE_SECONDS` ago. */
export function buildsQuery(nowSeconds: number): string {
  const jobs = DAEMON_NAMES.flatMap((name) => DAEMONS[name].containers).join("|");
  const query = `cotal_build_info or on (job, instance) up{job=~"${jobs}"} == 1`;
  const range = `start=${nowSeconds - MIN_AGE_SECONDS}&end=${nowSeconds}&step=${MIN_AGE_SECONDS}`;
  return `/api/v1/query_range?query=${encodeURIComponent(query)}&${range}`;
}

export function runningBuilds(answer: unknown): RunningBuild[] {
  const established = Answer.parse(answer).data.result.filter(({ values }) => values.length === 2);
  return established.map(({ metric }) => ({ service: metric.job, build: metric.build }));
}
