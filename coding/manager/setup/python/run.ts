/** Runs the programs in `scripts` that inspect and extend a Python environment. */
import type { ExecResult } from "../../../contract/workspace.ts";
import { findProgram } from "../../../setup/files.ts";
import type { RunOptions, Site } from "../../../setup/site.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { readScript } from "../../../../shared/core/scripts.ts";

type Script = "create-overlay" | "has-pytest" | "list-missing" | "locate-modules" | "put-source-first";

/** The script gets `settings` as JSON in its first argument. */
export function runPython(
  site: Site,
  python: string,
  script: Script,
  settings: object,
  options?: RunOptions,
): Promise<ExecResult> {
  const program = readScript(`coding/manager/setup/python/scripts/${script}.py`);
  return site.run([python, "-B", "-c", program, JSON.stringify(settings)], options);
}

/** Returns the command that installs packages into the environment of `python`. One that uv has made lacks pip. */
export async function installCommand(site: Site, python: string): Promise<string[]> {
  return findProgram(site.shell, "uv") === undefined || (await site.run([python, "-m", "pip", "--version"])).ok
    ? [python, "-m", "pip", "install", "--quiet", "--no-input", "--retries=1"]
    : ["uv", "pip", "install", "--python", python];
}

/** Parses a script's last line, and so ignores what a `sitecustomize` module printed first. */
export const resultOf = ({ stdout }: ExecResult): unknown => parseJson(stdout.trimEnd().split("\n").at(-1) ?? "");
