/**
 * Decides whether the command `teardown` runs by itself. Up to 0.4.0 the name had no meaning, so a project may have such
 * a command that destroys a real environment, and that only a workflow should call. In 0.5.0 it always ran by itself.
 *
 * Invariant: it runs by itself only if something shows that it was written for worktrees.
 */
import { normalize } from "node:path";
import type { TeamCommand } from "../../../../../shared/agents/files/team-commands.ts";
import { readText } from "../../../../../shared/changes/setup/files.ts";
import { readManifest } from "../../../../../shared/changes/setup/node-project.ts";
import { readTeardownChoice } from "../../../../../shared/changes/worktrees/teardown-choice.ts";
import { unlessFailing } from "../../../../../shared/core/files.ts";
import type { Commands } from "../../processes/commands.ts";
import { commandsRunBy } from "../../setup/command-line.ts";

const WORKTREE_VARIABLE = /\bCOTAL_WORKTREE_(?:ID|PORT|LAST_PORT)\b/;

/** `command` is absent unless it runs by itself. `isUndecided` means that it is declared, but its purpose is unknown. */
export type TeardownPolicy = { readonly command?: TeamCommand; readonly isUndecided: boolean };

type Project = { readonly commands: Commands; readonly workspace: string; readonly data: string };

export function teardownPolicy({ commands, workspace, data }: Project): TeardownPolicy {
  const command = commands.find("teardown");
  if (command === undefined) return { isUndecided: false };
  const isAutomatic =
    command.automatic ?? (usesWorktreeVariables(command, workspace) || readTeardownChoice(data)?.automatic);
  return { ...(isAutomatic === true && { command }), isUndecided: isAutomatic === undefined };
}

/** An invalid `cotal.yaml` is reported elsewhere. */
export const hasUndecidedTeardown = (project: Project): boolean =>
  unlessFailing(() => teardownPolicy(project).isUndecided) ?? false;

/** Searches the command line, the scripts of `package.json` that it calls, and the script files that those run. */
function usesWorktreeVariables({ command }: TeamCommand, workspace: string): boolean {
  const { commands, called } = commandsRunBy(command, readManifest(workspace, ".").scripts);
  // A script with arguments, as in `ops.sh destroy`, may use the variables only for its other purposes.
  const files = commands.map((words) => readText(workspace, normalize(words.at(-1) ?? "")));
  return [...command, ...called, ...files].some((text) => WORKTREE_VARIABLE.test(text));
}
