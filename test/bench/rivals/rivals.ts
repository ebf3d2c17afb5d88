/**
 * `rivals`: one ticket on Cotal's model agents, Agno, Mastra and Google's ADK. An HTTP call starts a stored conversation with a front
 * agent, which asks two specialists in parallel and answers. That takes four calls of a mock model.
 *
 * `BENCH_RIVALS` chooses frameworks, as in `agno,adk`, or `none`. They all run in a network namespace that has only loopback.
 */
import { join } from "node:path";
import { execa } from "execa";
import { type Metric, type Report, benchLine, median } from "../support/line.ts";
import { sized } from "../support/rounds.ts";
import { sum } from "../tickets/meter.ts";
import { FRAMEWORKS } from "./frameworks.ts";
import { installRival } from "./rival.ts";
import type { Results, Round } from "./rounds.ts";

const CHOSEN = process.env["BENCH_RIVALS"]?.split(",").filter((name) => name !== "none") ?? Object.keys(FRAMEWORKS);
const ONLY_LOOPBACK = [
  "--map-root-user",
  "--net",
  "sh",
  "-c",
  'PATH=$PATH:/usr/sbin ip link set lo up && exec "$@"',
  "sh",
];

export async function rivals(report: Report): Promise<void> {
  for (const name of CHOSEN) await installRival(name);
  const program = [process.execPath, join(import.meta.dirname, "rounds.ts"), ...CHOSEN, ...sized([], ["--full"])];
  const { stdout } = await execa("unshare", [...ONLY_LOOPBACK, ...program], { stderr: "inherit" });
  const results: Results = JSON.parse(stdout);

  const line = (about: Metric, ours: number[], bare?: number[]) =>
    report(benchLine("rivals", about, ours, bare), about);
  /** Reports Cotal beside the framework with the lowest figure, and then each framework. */
  const compare = (metric: string, unit: string, figure: (round: Round) => number): void => {
    const of = (name: string): number[] => results[name].map(figure);
    const best = CHOSEN.toSorted((a, b) => median(of(a)) - median(of(b))).at(0);
    if (best === undefined) line({ metric, unit }, of("cotal"));
    else line({ metric, unit, note: `bare: ${best}, the lowest` }, of("cotal"), of(best));
    for (const name of CHOSEN) line({ metric: `${metric}_${name}`, unit }, of(name));
  };
  for (const mode of ["plain", "streamed"] as const) {
    compare(`${mode}_cpu`, "ms", (round) => sum(Object.values(round[mode])));
    const costs = results["cotal"].map((round) => round[mode]);
    for (const name of new Set(costs.flatMap((cost) => Object.keys(cost)))) {
      const values = costs.map((cost) => cost[name] ?? 0);
      line({ metric: `${mode}_in_${name.split(" ")[0].toLowerCase()}`, unit: "ms", note: "a part of Cotal" }, values);
    }
  }
  compare("memory", "MiB", (round) => round.memoryMiB);
}
