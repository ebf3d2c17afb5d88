/** Measures the volumes that a manager writes to. */
import { type StatsFs, existsSync, statSync, statfsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { Problem } from "../forge/remotes.ts";

export const DEFAULT_MIN_FREE_MIB = 256;
const MIB = 1024 * 1024;
const MIN_FREE_INODES = 1000;

export type DiskSettings = {
  readonly data: string;
  readonly workspace: string;
  readonly worktreeRoot: string;
  readonly minFreeMib?: number | undefined;
};
export type DiskUse = {
  /** How much of what tasks may use is taken on the fullest volume, from 0 to 1. */
  readonly ratio: number;
  /** One for each volume that is full. */
  readonly problems: readonly Problem[];
};
type Statistics = Pick<StatsFs, "bsize" | "blocks" | "bfree" | "bavail" | "files" | "ffree">;

export function measureDisk({
  data,
  workspace,
  worktreeRoot,
  minFreeMib = DEFAULT_MIN_FREE_MIB,
}: DiskSettings): DiskUse {
  const paths = [worktreeRoot, workspace, data].map((path) => nearestExisting(resolve(path)));
  const byVolume = new Map(paths.map((path) => [statSync(path).dev, path]));
  const uses = [...byVolume.values()].map((path) => volumeUse(path, statfsSync(path), minFreeMib));
  return { ratio: Math.max(...uses.map(({ ratio }) => ratio)), problems: uses.flatMap(({ problems }) => problems) };
}

const nearestExisting = (path: string): string => (existsSync(path) ? path : nearestExisting(dirname(path)));

export function volumeUse(path: string, statistics: Statistics, minFreeMib: number): DiskUse {
  const { bsize, blocks, bfree, bavail, files, ffree } = statistics;
  // Some file systems have no fixed size, or no fixed number of inodes, and report 0.
  const bytes = blocks === 0 ? 0 : usedFraction((blocks - bfree) * bsize, bavail * bsize - minFreeMib * MIB);
  const inodes = files === 0 ? 0 : usedFraction(files - ffree, ffree - MIN_FREE_INODES);
  const ratio = Math.max(bytes, inodes);
  if (ratio < 1) return { ratio, problems: [] };
  const lack =
    bytes === 1
      ? `it has ${Math.floor((bavail * bsize) / MIB)} MiB free, and COTAL_MANAGER_MIN_FREE_MIB is ${minFreeMib}`
      : `it has room for only ${ffree} more files`;
  const message = `the manager's volume that has ${path} is full: ${lack}`;
  const next =
    "free or add space, for example with cotal run worktree remove; waiting tasks then continue by themselves";
  return { ratio, problems: [{ message, next }] };
}

const usedFraction = (used: number, usable: number): number => (usable <= 0 ? 1 : used / (used + usable));
