/**
 * Holds a test file back until the machine has processor time for it.
 *
 * Some files mostly wait, so a suite needs more workers than cores. Others keep a core busy, and too many of those at
 * once only add work: every running space polls in the background for as long as its test takes, and a daemon that
 * stalls loses its lease. So one file per core always runs, and a further one starts only while a core is partly idle.
 *
 * A long file's load varies too much for one measurement. It reserves cores instead, and starts when they are free.
 *
 * Workers agree through a shared folder, in which each has a file named `TIME-PID.waiting` or `TIME-PID.running`. The
 * file contains the number of reserved cores.
 */
import { readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { tryReadFile } from "../../../shared/core/files.ts";

/** Names the shared folder. Without it, every file starts at once. */
export const ADMISSION_FOLDER = "COTAL_TEST_ADMISSION";

const POLL_MS = 250;
/** Idle time is measured over this many polls, which is long enough to show the load of the file that started last. */
const POLLS_PER_MEASUREMENT = 6;
const MIN_IDLE_CORES = 0.35;

export type Machine = {
  readonly cores: number;
  /** The idle time of all cores since the machine started. */
  readonly idleMs: () => number;
  readonly pause: () => Promise<void>;
};

const THIS_MACHINE: Machine = {
  cores: availableParallelism(),
  // Processes of low priority give way to tests, so their time counts as idle.
  idleMs: () => cpus().reduce((total, { times }) => total + times.idle + times.nice, 0),
  pause: () => sleep(POLL_MS),
};

/** Resolves when the caller may start, in order of arrival. Call the returned function when the file has ended. */
export async function waitForAdmission(
  folder: string,
  reservedCores?: number,
  machine = THIS_MACHINE,
): Promise<() => void> {
  const id = `${String(process.hrtime.bigint()).padStart(20, "0")}-${process.pid}`;
  const [waiting, running] = [`${id}.waiting`, `${id}.running`];
  writeFileSync(join(folder, waiting), String(reservedCores ?? 0));
  while (liveEntries(folder, ".waiting")[0] !== waiting) await machine.pause();
  if (reservedCores === undefined) await waitForCapacity(folder, machine);
  else while (!hasFreeCores(folder, reservedCores, machine)) await machine.pause();
  renameSync(join(folder, waiting), join(folder, running));
  return () => rmSync(join(folder, running), { force: true });
}

async function waitForCapacity(folder: string, machine: Machine): Promise<void> {
  for (;;) {
    const idleBefore = machine.idleMs();
    for (let poll = 0; poll < POLLS_PER_MEASUREMENT; poll += 1) {
      if (liveEntries(folder, ".running").length < machine.cores) return;
      await machine.pause();
    }
    const idleCores = (machine.idleMs() - idleBefore) / (POLLS_PER_MEASUREMENT * POLL_MS);
    if (idleCores >= MIN_IDLE_CORES) return;
  }
}

/** A file that needs more cores than the machine has runs alone. */
function hasFreeCores(folder: string, needed: number, machine: Machine): boolean {
  const others = liveEntries(folder, ".running").map((name) => Number(tryReadFile(join(folder, name)) ?? 0));
  return others.length === 0 || others.reduce((total, cores) => total + cores, needed) <= machine.cores;
}

/** Returns the oldest entry first, and leaves out those of workers that have exited. */
function liveEntries(folder: string, suffix: string): string[] {
  const pidOf = (name: string): number => Number(name.slice(name.indexOf("-") + 1, -suffix.length));
  return readdirSync(folder)
    .filter((name) => name.endsWith(suffix) && isAlive(pidOf(name)))
    .toSorted();
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
