/**
 * Decides whether the command `teardown` runs by itself. It needs `automatic: true`, because a project may have a command of
 * that name that destroys a real environment, and that only a workflow should call.
 */
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import { unlessFailing } from "../../../../shared/core/files.ts";
import type { DeclaredCommands } from "../../processes/declared-commands.ts";

/** `command` is absent unless it runs by itself. `isUndecided` means that it is declared without the field `automatic`. */
export type TeardownPolicy = { readonly command?: TeamCommand; readonly isUndecided: boolean };

type Project = { readonly commands: DeclaredCommands };

export function teardownPolicy({ commands }: Project): TeardownPolicy {
  const command = commands.find("teardown");
  if (command?.automatic === true) return { command, isUndecided: false };
  return { isUndecided: command !== undefined && command.automatic === undefined };
}

/** An invalid `cotal.yaml` is reported elsewhere. */
export const hasUndecidedTeardown = (project: Project): boolean =>
  unlessFailing(() => teardownPolicy(project).isUndecided) ?? false;
