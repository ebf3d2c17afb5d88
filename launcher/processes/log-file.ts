/**
 * A size-limited log file that keeps one rotated predecessor.
 *
 * Writes are synchronous so that the last line before an exit is not lost.
 */
import { closeSync, existsSync, fstatSync, openSync, renameSync, writeSync } from "node:fs";
import { tryReadFile } from "../../shared/core/files.ts";

export type LogFile = { readonly write: (chunk: Uint8Array) => void; readonly close: () => void };

const MAX_BYTES = 4 * 1024 * 1024;

export function openLogFile(path: string, maxBytes = MAX_BYTES): LogFile {
  let file: number | undefined = openSync(path, "a", 0o600);
  let size = fstatSync(file).size;
  const rotate = (): void => {
    if (existsSync(path)) renameSync(path, `${path}.1`);
    // Close last, so that a failure above does not leave `file` pointing at a closed descriptor.
    const previous = file;
    file = openSync(path, "a", 0o600);
    if (previous !== undefined) closeSync(previous);
    size = 0;
  };
  return {
    write: (chunk) => {
      if (file === undefined) return;
      try {
        if (size > 0 && size + chunk.byteLength > maxBytes) rotate();
        writeSync(file, chunk);
        size += chunk.byteLength;
      } catch {
        // A full disk or a deleted directory must not stop the launcher.
      }
    },
    close: () => {
      if (file !== undefined) closeSync(file);
      file = undefined;
    },
  };
}

/** Returns the last lines of a log, or none if it is unreadable. */
export function lastLines(path: string, count: number): string[] {
  return tryReadFile(path)?.trimEnd().split("\n").slice(-count) ?? [];
}
