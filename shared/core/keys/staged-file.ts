/**
 * Temporary files for atomic writes in the state directory.
 *
 * Invariants
 * 1. A failed write removes its temporary file, so retries do not fill the disk.
 * 2. `sweepStaged` removes files left by a killed writer. Its caller must hold the write lock, because a file name does
 *    not show whether its writer is still running.
 */
import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { listIfThere } from "../files.ts";

const STAGED = /^(.+)\.[0-9a-f]{12}\.tmp$/;

/** Writes and flushes a temporary 0600 file next to `path`, and returns its path. Every line ends with a line break. */
export function stage(path: string, text: string): string {
  const temporary = `${path}.${randomBytes(6).toString("hex")}.tmp`;
  const content = text === "" || text.endsWith("\n") ? text : `${text}\n`;
  removeOnFailure(temporary, () => writeFileSync(temporary, content, { mode: 0o600, flush: true }));
  return temporary;
}

export function removeOnFailure(temporary: string, write: () => void): void {
  try {
    write();
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
}

/** Removes leftover temporary files whose destination name passes `ownsFile`. A missing directory is ignored. */
export function sweepStaged(folder: string, ownsFile: (file: string) => boolean): void {
  for (const name of listIfThere(folder)) {
    const file = STAGED.exec(name)?.[1];
    if (file !== undefined && ownsFile(file)) rmSync(join(folder, name), { force: true });
  }
}
