/**
 * Gives a sandboxed agent program a state directory of its own, in place of the user's.
 *
 * The user's directory has settings that run programs, such as hooks, and the conversations of other projects. So the
 * agent gets an empty one, in which the user's settings appear read-only. A stored login stays writable, because the
 * provider replaces its refresh token at each use.
 */
import { chmodSync, copyFileSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { PresetName } from "../../../shared/agents/files/persona.ts";
import { type Mount, realPath } from "../../../shared/agents/sandbox/mounts.ts";

type State = {
  /** Names the directory, or with `under` its parent. */
  readonly variable: string;
  readonly inHome: string;
  readonly under?: string;
  readonly settings: string;
  readonly logins: string;
};

const STATES: Readonly<Partial<Record<PresetName, State>>> = {
  claude: {
    variable: "CLAUDE_CONFIG_DIR",
    inHome: ".claude",
    settings: "settings.json CLAUDE.md agents commands hooks local output-styles plugins rules skills",
    logins: ".credentials.json",
  },
  codex: {
    variable: "CODEX_HOME",
    inHome: ".codex",
    settings: "config.toml AGENTS.md AGENTS.override.md agents hooks.json packages prompts rules",
    logins: "auth.json",
  },
  gemini: {
    variable: "GEMINI_CLI_HOME",
    inHome: ".",
    under: ".gemini",
    settings:
      "settings.json GEMINI.md .env commands extensions google_accounts.json policies skills trustedFolders.json",
    logins: "oauth_creds.json",
  },
  qwen: {
    variable: "QWEN_HOME",
    inHome: ".qwen",
    settings: "settings.json QWEN.md .env agents commands extensions skills trustedFolders.json",
    logins: "oauth_creds.json",
  },
  opencode: {
    variable: "XDG_DATA_HOME",
    inHome: ".local/share",
    under: "opencode",
    settings: "bin",
    logins: "auth.json",
  },
};

const directoryOf = ({ variable, inHome, under = "" }: State, env: NodeJS.ProcessEnv, home: string): string =>
  join(env[variable] || join(home, inHome), under);

/** Lists the user's own directories of all agent programs. */
export const programDirectories = (env: NodeJS.ProcessEnv, home: string): string[] => [
  join(home, ".claude.json"),
  ...Object.values(STATES).flatMap((state) => [directoryOf(state, env, home), directoryOf(state, {}, home)]),
];

/** What a model reads in a program's directory. Its settings files are not among these, because they can hold keys. */
const SKILLS = ["agents", "commands", "extensions", "plans", "plugins", "prompts", "rules", "skills"];
const SHARED_SKILLS = [".agents/skills", ".claude/skills", ".config/opencode/skills"];

export function programSkills(preset: PresetName, env: NodeJS.ProcessEnv, home: string): string[] {
  const state = STATES[preset];
  const own = state === undefined ? [] : SKILLS.map((name) => join(directoryOf(state, env, home), name));
  return [...own, ...SHARED_SKILLS.map((name) => join(home, name))];
}

/** `storage` keeps the state across restarts. Call it only while the agent is not running. */
export function programState(
  preset: PresetName,
  storage: string,
  env: NodeJS.ProcessEnv,
  home: string,
): { readonly mounts: Mount[]; readonly logins: string[]; readonly env: Record<string, string> } {
  const state = STATES[preset];
  if (state === undefined) return { mounts: [], logins: [], env: {} };
  const [path, source] = [realPath(directoryOf(state, env, home)), join(storage, preset)];
  mkdirSync(path, { recursive: true, mode: 0o700 });
  const isNew = mkdirSync(source, { recursive: true, mode: 0o700 }) !== undefined;
  const claudeFile = join(env["CLAUDE_CONFIG_DIR"] || home, ".claude.json");
  if (preset === "claude" && isNew && existsSync(claudeFile)) {
    copyFileSync(claudeFile, join(source, ".claude.json"));
    chmodSync(join(source, ".claude.json"), 0o600);
  }
  const shown = (access: "read" | "write", names: string): Mount[] =>
    names.split(" ").flatMap((name) => {
      if (!existsSync(join(path, name))) return [];
      // The agent may have left a link where bubblewrap is about to create a mount point.
      rmSync(join(source, name), { recursive: true, force: true });
      return { access, path: join(path, name), source: realPath(join(path, name)) };
    });
  const logins = shown("write", state.logins);
  return {
    logins: logins.map((login) => login.path),
    mounts: [{ access: "write", path, source }, ...shown("read", state.settings), ...logins],
    // Claude Code then keeps `.claude.json` in that directory too.
    env: preset === "claude" ? { CLAUDE_CONFIG_DIR: path } : {},
  };
}
