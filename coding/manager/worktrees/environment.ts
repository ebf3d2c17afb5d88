/** The environment of the agents, commands and hooks in a worktree. None of its search paths leads to the checkout. */
import { delimiter, isAbsolute, join, relative } from "node:path";
import { isToolchainVariable } from "../../../shared/agents/programs/toolchain-variables.ts";
import { GIT_PARAMETERS, isGitVariable, joinParameters } from "../../../shared/agents/programs/git-variables.ts";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import { PLACEHOLDER, type Variables } from "../../setup/site.ts";
import { wrappedHooksParameter } from "./hook-settings.ts";
import type { WorktreeRecord } from "./records.ts";
import { resourceVariables } from "./resources/variables.ts";

export type WorktreeSettings = Pick<WorktreeRecord, "repository" | "path" | "shell" | "variables" | "resources">;

/** Returns what an agent's runner needs of a record. That excludes the user's means of signing. */
export function settingsOf({ repository, path, shell, variables, resources }: WorktreeRecord): WorktreeSettings {
  return { repository, path, shell: shell && { ...shell, signing: {} }, variables, resources };
}

/** Returns `env` as the user's shell has it, if the worktree was created for one. */
export function shellEnvironment(env: NodeJS.ProcessEnv, { shell }: Pick<WorktreeSettings, "shell">): Variables {
  const isReplaced = (name: string): boolean => isToolchainVariable(name) || isGitVariable(name);
  const kept = Object.entries(env).flatMap(([name, value]) =>
    value === undefined || (shell !== undefined && isReplaced(name)) ? [] : [[name, value] as const],
  );
  return { ...Object.fromEntries(kept), ...shell?.variables };
}

/**
 * `PATH` of `more` comes before that of `env`, and its settings for Git after those of `env`. Its other variables replace
 * those of `env`, or if empty remove them.
 */
export function withVariables(env: NodeJS.ProcessEnv, more: Variables = {}): Variables {
  const path = [more["PATH"], env["PATH"]].filter(Boolean).join(delimiter);
  const parameters = joinParameters(env[GIT_PARAMETERS], more[GIT_PARAMETERS]) || undefined;
  const given = Object.entries(more).filter(([name, value]) => value !== PLACEHOLDER || env[name] === undefined);
  const all = Object.entries({ ...env, ...Object.fromEntries(given), PATH: path, [GIT_PARAMETERS]: parameters });
  return Object.fromEntries(
    all.flatMap(([name, value]) => (value === undefined || (value === "" && more[name] === "") ? [] : [[name, value]])),
  );
}

export function worktreeEnvironment(env: NodeJS.ProcessEnv, worktree: WorktreeSettings): Variables {
  const { repository, path } = worktree;
  const moved = (entry: string): string => {
    // The shell may have reached the checkout through a link.
    const found = isAbsolute(entry) && [entry, realPath(entry)].find((each) => isWithin(repository, each));
    return found && !isWithin(repository, path) ? join(path, relative(repository, found)) : entry;
  };
  const entries = Object.entries(shellEnvironment(env, worktree)).map(([name, value]) => {
    const isPaths =
      name === "PATH" || name === "GOWORK" || (isToolchainVariable(name) && !/CA_?(?:BUNDLE|INFO)/.test(name));
    return [name, isPaths ? value.split(delimiter).map(moved).join(delimiter) : value] as const;
  });
  return withVariables(Object.fromEntries(entries), {
    ...worktree.variables,
    ...resourceVariables(worktree.resources),
  });
}

/** An agent's own Git commands run the hooks as Cotal's do. See `hooks.ts`. */
export function worktreeAgentEnvironment(env: NodeJS.ProcessEnv, worktree: WorktreeSettings): Variables {
  return withVariables(worktreeEnvironment(env, worktree), { [GIT_PARAMETERS]: wrappedHooksParameter(worktree.path) });
}

/** `settings` are from `settingsOf`. The manager's PATH comes last, so that the agent program still finds what it needs. */
export const agentVariablesIn = (own: NodeJS.ProcessEnv, settings: object): Variables =>
  withVariables({ PATH: own["PATH"] }, worktreeAgentEnvironment(own, settings as WorktreeSettings));
