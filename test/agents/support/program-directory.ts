import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";

/** Returns a temporary directory for `PATH`, with an empty program of each name. */
export function directoryWith(...programs: string[]): string {
  const directory = mkdtempSync(join(tmpdir(), "cotal-programs-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const name of programs) writeFileSync(join(directory, name), "", { mode: 0o755 });
  return directory;
}
