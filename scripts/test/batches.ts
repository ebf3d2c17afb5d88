/** Divides a selection of files into runs of Vitest. */
import { divide, estimateSeconds, sum } from "./cost.ts";
import type { Durations } from "./durations.ts";
import { groupOf } from "./suites.ts";
import { isMain } from "./tiers.ts";

export type Batch = {
  readonly title?: string;
  readonly files: readonly string[];
  /** Includes `long` tests, `longOnly` rows and every case of the property tests. */
  readonly isThorough: boolean;
  /** The user's own arguments for Vitest, which may narrow `files`. Without them, every file must report a result. */
  readonly vitestArgs?: readonly string[];
};

/** Audits run and progress is saved after each batch, so this is about the most that a crash or a finding can cost. */
const BATCH_SECONDS = 30 * 60;

/** Runs each file with the cases that its recorded duration is for. */
export const usualBatches = (files: readonly string[]): Batch[] => [
  { title: "Main files", files: files.filter(isMain), isThorough: false },
  { title: "Other files", files: files.filter((file) => !isMain(file)), isThorough: true },
];

/** Runs every case, the quicker groups first. A batch has one group, because cores are idle while a group is ending. */
export function thoroughBatches(durations: Durations, files: readonly string[]): Batch[] {
  const parts = [...Map.groupBy(files, groupOf)]
    .toSorted(([a], [b]) => a.order - b.order)
    .flatMap(([, members]) => {
      const count = Math.max(1, Math.ceil(estimateSeconds(durations, members) / BATCH_SECONDS));
      return divide(durations, members, Math.min(count, members.length));
    });
  return parts.map((part, index) => ({
    title: `Batch ${index + 1} of ${parts.length}`,
    files: part,
    isThorough: true,
  }));
}

export const estimateBatches = (durations: Durations, batches: readonly Batch[]): number =>
  sum(batches.map(({ files }) => estimateSeconds(durations, files)));
