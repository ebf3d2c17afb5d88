/** `load-idle`: the cost of many agents that each send once a minute, with a tenth of them as the baseline. */
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { LOAD_SIZES, type Measured, failedSends, measure, medianReceipt } from "./load.ts";
import { sized } from "../support/rounds.ts";
import { countOf } from "../support/spread.ts";

const MEMBERS = 25;
/** With the default expiry, 5,000 idle agents would renew 5,000 pulls a second. */
const LIMITS = { pullExpiresMs: 20_000 };

export async function loadIdle(report: Report, agents = sized(1000, 5000), seconds = 60): Promise<void> {
  const run = (count: number): Promise<Measured> =>
    measure("ours", {
      ...LOAD_SIZES,
      agents: count,
      channels: count / MEMBERS,
      everySeconds: 60,
      limits: LIMITS,
      seconds,
    });
  const [few, many] = [await run(agents / 10), await run(agents)];
  const compare = (about: Metric, of: (side: Measured) => number): void =>
    report(benchLine("load-idle", about, [of(many)], [of(few)]), about);
  compare({ metric: "receipt_p50", unit: "ms", note: "bare: a tenth of the agents" }, medianReceipt);
  compare({ metric: "failed", unit: "", aim: "0" }, ({ shifts }) => failedSends(shifts));
  compare({ metric: "missing", unit: "", aim: "0" }, ({ shifts }) =>
    shifts.reduce((sum, { posted, written, shown }) => sum + posted * (MEMBERS - 1) + written - countOf(shown), 0),
  );
  for (const [index, { name }] of many.usage.entries()) {
    compare(
      { metric: `cpu_${name}`, unit: "%", aim: "<= 10" },
      ({ usage }) => (usage[index]?.cpuMs ?? 0) / seconds / 10,
    );
    compare({ metric: `rss_${name}`, unit: "MiB", aim: "<= 10" }, ({ usage }) => usage[index]?.resident ?? 0);
  }
}
