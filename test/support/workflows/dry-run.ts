/** Simulates programs, and writes the files that they are read from. */
import { join } from "node:path";
import { compile } from "../../../shared/application/language.ts";
import { dryRun } from "../../../shared/workflows/language/simulation/dry-run.ts";
import { scratchDirectory } from "../../upgrade/release.ts";
import { type Files, writeFiles } from "../changes/repository.ts";

/** Returns the path of the first file. */
export function writeScratch(files: Files): string {
  const directory = scratchDirectory();
  writeFiles(directory, files);
  return join(directory, Object.keys(files)[0]);
}

export async function expectCompletes(source: string, input: unknown = null) {
  const { result } = await dryRun(compile(source), { input, defaults: true });
  if (result.state !== "completed") throw new Error(result.error?.message ?? result.state);
}
