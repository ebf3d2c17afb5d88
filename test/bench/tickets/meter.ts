/** Measures what a piece of work costs a set of processes. */
import { readFileSync } from "node:fs";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { schedulerCounts } from "../support/resident.ts";
import { timed } from "../support/rounds.ts";

export type Cost = {
  readonly ms: number;
  readonly cpuMs: number;
  readonly cpuMsByProcess: Record<string, number>;
  /** To files and sockets. */
  readonly writtenByRunners: number;
};

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export const cpuMsOf = (pid: number): number => schedulerCounts([pid]).cpuNs / 1e6;

const writtenBy = (pid: number): number => Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);

export async function costOf(processes: Record<string, number>, work: () => Promise<unknown>): Promise<Cost> {
  const all = Object.entries(processes);
  const written = (): number => sum(all.filter(([name]) => name.startsWith("runner")).map(([, pid]) => writtenBy(pid)));
  const [cpuBefore, writtenBefore] = [all.map(([, pid]) => cpuMsOf(pid)), written()];
  const ms = await timed(work);
  const cpuMsByProcess = Object.fromEntries(all.map(([name, pid], index) => [name, cpuMsOf(pid) - cpuBefore[index]]));
  return { ms, cpuMs: sum(Object.values(cpuMsByProcess)), cpuMsByProcess, writtenByRunners: written() - writtenBefore };
}

/** Eight at once, unless you say otherwise. */
export const repeatWork = <T>(count: number, work: () => Promise<T>, atOnce = 8): Promise<T[]> =>
  mapConcurrent(Array.from({ length: count }), atOnce, () => work());
