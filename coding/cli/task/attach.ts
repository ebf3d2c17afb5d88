/** Reads the files of `cotal do --attach`. */
import { basename } from "node:path";
import { MAX_FILES_PER_TURN, MAX_UPLOAD_BYTES } from "../../../shared/agents/contract/upload-limits.ts";
import { readFileBytes } from "../../../shared/core/text-file.ts";
import { UsageError } from "../../../cli/core/exit.ts";

export function readAttached(paths: readonly string[] = []): { name: string; bytes: Buffer }[] {
  if (paths.length > MAX_FILES_PER_TURN)
    throw new UsageError(`--attach takes at most ${MAX_FILES_PER_TURN} files`, { next: "combine or omit some" });
  return paths.map((path) => {
    const bytes = readFileBytes(path, MAX_UPLOAD_BYTES);
    if (bytes.length === 0) throw new UsageError(`--attach: ${path} is empty`, { next: "check the path" });
    return { name: basename(path), bytes };
  });
}
