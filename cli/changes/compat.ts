/** Reads the inputs of the tasks and plans that earlier releases started. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readPersonaFile } from "../../shared/agents/files/persona-file.ts";
import { sandboxOf } from "../../shared/agents/sandbox/settings.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import type { Target } from "../core/connection/target.ts";

type EarlierTaskInput = {
  readonly coder: string;
  readonly reviewer: string;
  readonly check?: string | null | undefined;
  readonly checkLabel?: string | null | undefined;
};

/** Releases up to 0.3.0 recorded only the names of stored personas, which contain the options. */
export function storedChoices({ state, space }: Target, { coder, reviewer, check, checkLabel }: EarlierTaskInput) {
  const file = join(launcherPaths(state).installedPersonas(space), `${coder}.md`);
  const isSandboxed = existsSync(file) && sandboxOf(readPersonaFile(file).persona) !== undefined;
  const command = check?.startsWith("do-check-") === true ? checkLabel : check;
  return { coder, reviewer, check: command ?? undefined, sandbox: false, isSandboxed };
}

/** A plan of 0.4.0 has not recorded its file, so it is known by its goal. */
export const isPlanOfFile = (input: { task: string; file?: string | undefined }, file: string, goal: string): boolean =>
  input.file === undefined ? input.task === goal : input.file === file;
