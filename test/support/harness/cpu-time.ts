/**
 * Measures the processor time of this process and of all that it starts. It needs Linux.
 *
 * The kernel adds a child's time to its parent's when the parent waits for it. That misses a process that outlives its
 * parent, such as a space after `cotal up --detach`, so those are followed by polling and lose up to one interval.
 */
import { readdirSync } from "node:fs";
import { tryReadFile } from "../../../shared/core/files.ts";

const POLL_MS = 1000;
const TICKS_PER_SECOND = 100;

export type Process = {
  readonly pid: number;
  readonly parent: number;
  /** Its own time, and that of the children that it has waited for. */
  readonly seconds: number;
};

/** Returns a function that takes each new list of all processes, and returns the total of `root` and its descendants. */
export function createCpuCounter(root: number): (processes: readonly Process[]) => number {
  let family = new Map<number, Process>();
  let endedOrphans = 0;
  return (processes) => {
    const alive = new Map(
      processes.filter(({ pid }) => pid === root || family.has(pid)).map((each) => [each.pid, each]),
    );
    // Iterating a map also visits the entries that are added meanwhile.
    for (const pid of alive.keys()) for (const each of processes) if (each.parent === pid) alive.set(each.pid, each);
    for (const { pid, parent, seconds } of family.values())
      if (!alive.has(pid) && !family.has(parent)) endedOrphans += seconds;
    family = alive;
    return [...alive.values()].reduce((total, { seconds }) => total + seconds, endedOrphans);
  };
}

function readProcesses(): Process[] {
  return readdirSync("/proc")
    .map(Number)
    .filter(Number.isInteger)
    .flatMap((pid) => {
      const stat = tryReadFile(`/proc/${pid}/stat`);
      if (stat === undefined) return [];
      // The fields after the program's name, which may contain spaces. See proc_pid_stat(5).
      const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
      const ticks = fields.slice(11, 15).reduce((total, field) => total + Number(field), 0);
      return [{ pid, parent: Number(fields[1]), seconds: ticks / TICKS_PER_SECOND }];
    });
}

/** Returns a function that stops measuring, and returns the seconds used since this process started. */
export function measureCpuTime(): () => number | undefined {
  if (process.platform !== "linux") return () => undefined;
  const count = createCpuCounter(process.pid);
  const timer = setInterval(() => count(readProcesses()), POLL_MS).unref();
  return () => {
    clearInterval(timer);
    return count(readProcesses());
  };
}
