/** Remembers the files that have passed in a long run, so that `--resume` can leave them out. */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { z } from "zod";
import { FileResult } from "./tally.ts";

const PROGRESS_FILE = ".test-progress.json";

const Progress = z.object({ passed: z.array(FileResult.extend({ commit: z.string().optional() })) });
export type Progress = z.infer<typeof Progress>;

export function startProgress(): Progress {
  const progress = { passed: [] };
  saveProgress(progress);
  return progress;
}

export function resumeProgress(): Progress {
  if (!existsSync(PROGRESS_FILE)) throw new Error("There is no run to resume; omit --resume to start one");
  return Progress.parse(JSON.parse(readFileSync(PROGRESS_FILE, "utf8")));
}

export function saveProgress(progress: Progress): void {
  writeFileSync(`${PROGRESS_FILE}.tmp`, JSON.stringify(progress));
  renameSync(`${PROGRESS_FILE}.tmp`, PROGRESS_FILE);
}
