/** Finds the `commands` of `cotal.yaml`. The file is read at each use, and never from a worktree. */
import { existsSync } from "node:fs";
import { isAbsolute } from "node:path";
import { commandFiles, installedCommandFile } from "../../../shared/agents/files/command-files.ts";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import { readTeamCommands } from "../../../shared/agents/files/team-file.ts";
import type { ManagerInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { isOnPath } from "../../../shared/agents/programs/find.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { AgentUsers } from "../../../services/manager/host/users.ts";
import type { ReadVariables } from "../../../services/manager/variables.ts";
import { workspaceEnvironment } from "./environment.ts";

/** As many as a manager's status may have. */
export const MAX_PROBLEMS = 20;

type Problem = NonNullable<ManagerInfo["commandProblems"]>[number];

type Settings = {
  readonly data: string;
  readonly workspace: string;
  readonly personas: string;
  readonly users: AgentUsers | undefined;
  readonly variables: ReadVariables;
};

export type DeclaredCommands = {
  readonly find: (name: string) => TeamCommand | undefined;
  /** Throws `not-found`. */
  readonly require: (name: string) => TeamCommand;
  /** Finds invalid files, and programs and variables that the manager lacks. */
  readonly problems: () => Problem[];
};

/** If several files have a command of the same name, the first one wins. What `cotal do` has installed is read last. */
export function declaredCommands(settings: Settings): DeclaredCommands {
  const { data, users, variables } = settings;
  const files = commandFiles(settings, users !== undefined);
  const read = (...more: string[]): [string, TeamCommand][] =>
    [...files, ...more].filter(existsSync).flatMap((file) => [...readTeamCommands(file)]);
  const find: DeclaredCommands["find"] = (name) =>
    read(installedCommandFile(data, name)).find(([known]) => known === name)?.[1];
  return {
    find,
    require: (name) => {
      const command = find(name);
      if (command !== undefined) return command;
      const known = read().map(([each]) => each);
      const next = `add it under commands in ${files.at(-1)}${known.length > 0 ? `, or use ${known.join(", ")}` : ""}`;
      throw notExecuted(ErrorCode.NotFound, `no command is named ${name}`, next);
    },
    problems: () => {
      try {
        return [...new Map(read().toReversed())]
          .flatMap(([name, command]) => problemsOf(variables, name, command))
          .slice(0, MAX_PROBLEMS);
      } catch (thrown) {
        return [problem(`no command can run: ${toCotalError(thrown).message}`, "correct the file")];
      }
    },
  };
}

const problem = (message: string, next: string): Problem => ({ message: keepStart(message, 1000), next });

function problemsOf(
  variables: ReadVariables,
  name: string,
  { command: [file = ""], env: names = [] }: TeamCommand,
): Problem[] {
  const env = workspaceEnvironment(variables, names);
  // A relative path may exist only in a worktree.
  const isMissing = (isAbsolute(file) || !file.includes("/")) && !isOnPath(file, env);
  return [
    ...(isMissing ? [problem(`${name}: ${file} was not found`, "install it where the manager runs")] : []),
    ...names
      .filter((variable) => env[variable] === undefined)
      .map((unset) =>
        problem(`${name}: ${unset} is not set in the manager's environment`, "set it and restart the space"),
      ),
  ];
}
