/** Turns off what Claude Code shares between its sessions, for an agent that has a conversation for each thread. */
import { existsSync, readdirSync, realpathSync } from "node:fs";
import { join, resolve } from "node:path";
import { hasThreads } from "../../files/persona.ts";
import { configPath } from "../environment.ts";
import { type AgentSetup, type Environment, at, readVendorSettings } from "./preset.ts";

const MANAGED_DIRECTORIES = ["/etc/claude-code", "/Library/Application Support/ClaudeCode"];
/** The characters with a meaning in a glob, such as those of `app (old)`. */
const GLOB_CHARACTER = /[\\*?[\]{}()!+@|]/g;

export const THREAD_VARIABLES: Environment = {
  CLAUDE_CODE_DISABLE_AUTO_MEMORY: "1",
  CLAUDE_CODE_DISABLE_ORG_MEMORY: "1",
  // A durable scheduled prompt is stored for the whole project, and any session can list or run it.
  CLAUDE_CODE_DISABLE_CRON: "1",
  // Sessions could otherwise list and message each other.
  CLAUDE_CODE_HARBOR_KITE: "0",
  // With an id, all sessions have one task list.
  CLAUDE_CODE_TASK_LIST_ID: "",
};

/** The variables are repeated here, because the `env` of a user's or a repository's settings overrides the process's. */
export const THREAD_SETTINGS = {
  autoMemoryEnabled: false,
  autoDreamEnabled: false,
  crossSessionInbound: "refuse",
  env: THREAD_VARIABLES,
} as const;

export const globOf = (path: string): string => path.replace(GLOB_CHARACTER, "?");

/**
 * Returns deny rules for the directory of transcripts and stored memory, which it otherwise reads without asking. They
 * cover the whole directory, because a rule for some of its files does not stop `grep -r`.
 */
export function threadDenyRules({ persona, cwd, env }: AgentSetup): string[] {
  if (!hasThreads(persona)) return [];
  const home = resolve(cwd, configPath(env, "CLAUDE_CONFIG_DIR", ".claude", ""));
  const spellings = new Set([home, existsSync(home) ? realpathSync(home) : home]);
  return [...spellings].map((path) => `Read(/${globOf(path)}/projects/**)`);
}

/** The settings files of the machine's administrator, which override Cotal's. */
export function claudeManagedFiles(directories: readonly string[] = MANAGED_DIRECTORIES): string[] {
  return directories.flatMap((directory) => {
    const more = join(directory, "managed-settings.d");
    const names = existsSync(more) ? readdirSync(more).filter((name) => name.endsWith(".json")) : [];
    return [join(directory, "managed-settings.json"), ...names.map((name) => join(more, name))];
  });
}

/** Names each of the administrator's files that undoes one of `THREAD_VARIABLES`. */
export function sharedState({ persona }: AgentSetup, directories?: readonly string[]): string[] {
  if (!hasThreads(persona)) return [];
  try {
    return claudeManagedFiles(directories).flatMap((file) => {
      const theirs = at(readVendorSettings(file), "env");
      return Object.keys(THREAD_VARIABLES)
        .filter((name) => at(theirs, name) !== undefined && String(at(theirs, name)) !== THREAD_VARIABLES[name])
        .map((name) => `${file} sets ${name}`);
    });
  } catch {
    return ["Cotal cannot read this machine's managed settings for Claude Code"];
  }
}
