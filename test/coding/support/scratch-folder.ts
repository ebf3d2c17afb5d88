import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll } from "vitest";

/** Call it in a `describe`. */
export function scratchFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "cotal-runners-"));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}
