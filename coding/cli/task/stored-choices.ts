/** Recovers the options of a task whose stored input does not list them. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readPersonaFile } from "../../../shared/agents/files/persona-file.ts";
import { sandboxOf } from "../../../shared/agents/sandbox/settings.ts";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import type { Target } from "../../../cli/core/connection/target.ts";

type EarlierTaskInput = {
  readonly coder: string;
  readonly reviewer: string;
  readonly check?: string | null | undefined;
  readonly checkLabel?: string | null | undefined;
};

/** Such an input has only the names of installed personas, which contain the options. */
export function storedChoices({ state, space }: Target, { coder, reviewer, check, checkLabel }: EarlierTaskInput) {
  const file = join(launcherPaths(state).installedPersonas(space), `${coder}.md`);
  const isSandboxed = existsSync(file) && sandboxOf(readPersonaFile(file).persona) !== undefined;
  const command = check?.startsWith("do-check-") === true ? checkLabel : check;
  return { coder, reviewer, check: command ?? undefined, sandbox: false, isSandboxed };
}
