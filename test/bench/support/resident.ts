/** Memory and CPU time of a process, as the kernel counts it. */
import { readFileSync, readdirSync } from "node:fs";
import { readIfThere } from "../../../shared/core/files.ts";

export const residentMiB = (pid: number): number => shown(pid, "VmRSS");

/** The peak value. */
export const peakMiB = (pid: number): number => shown(pid, "VmHWM");

/** Resident memory, with each shared page divided among the processes that use it. */
export function proportionalMiB(pid: number): number {
  return Number(/^Pss:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"))?.[1]) / 1024;
}

function shown(pid: number, field: string): number {
  const kib = new RegExp(`^${field}:\\s+(\\d+) kB$`, "m").exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
  if (kib === undefined) throw new Error(`process ${pid} shows no memory`);
  return Number(kib) / 1024;
}

/** User and system time, which the kernel reports in ticks of 10 ms. */
export const cpuTimeMs = (pid: number): number => timesAt(pid, 11);

/** The same for those of its children that have exited. */
export const reapedCpuTimeMs = (pid: number): number => timesAt(pid, 13);

function timesAt(pid: number, field: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const [user, system] = stat
    .slice(stat.lastIndexOf(")") + 2)
    .split(" ")
    .slice(field);
  return (Number(user) + Number(system)) * 10;
}

/** `/proc/PID/stat` counts in ticks of 10 ms, which are too coarse for an idle process. */
export function schedulerCounts(pids: readonly number[]) {
  const threads = pids.flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((id) => readFileSync(`/proc/${pid}/task/${id}/schedstat`, "utf8").split(" ")),
  );
  const total = (field: number): number => threads.reduce((sum, fields) => sum + Number(fields[field]), 0);
  return { atMs: performance.now(), cpuNs: total(0), wakeups: total(2) };
}

/** The process and its descendants. */
export function processTree(pid: number): number[] {
  const children = readdirSync(`/proc/${pid}/task`).flatMap(
    (thread) => readIfThere(`/proc/${pid}/task/${thread}/children`)?.match(/\d+/g) ?? [],
  );
  return [pid, ...children.flatMap((child) => processTree(Number(child)))];
}
