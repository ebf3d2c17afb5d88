/**
 * The permission profile in which Codex runs the commands that it does not ask about. Its own read-only mode can read every
 * file. This one can read only the project and the installed programs.
 *
 * A command that a person approves leaves Codex's sandbox, unless the profile denies a path. So it denies only the hidden
 * paths that are inside a readable directory.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { realPath } from "../../sandbox/mounts.ts";
import { type ReadLimits, hiddenBelow, isHidden } from "../../sandbox/read-limits.ts";
import { installationsOnPath } from "../../sandbox/toolchains.ts";
import { configPath } from "../environment.ts";
import { gitConfigFiles } from "../git-variables.ts";
import type { Environment } from "./preset.ts";

const NAME = "cotal";
export const PROFILE_MODE = `permission-profile:${NAME}`;

/** Git on macOS is a program of the developer tools. */
const SYSTEM_DIRECTORIES = ["/Library/Developer", "/Applications/Xcode.app"];
const KEY_VARIABLES = ["OPENAI_API_KEY", "CODEX_API_KEY"];

/** Returns Codex's options. `program` is its own file, which it runs again inside its sandbox. */
export function profileOptions(limits: ReadLimits, env: Environment, program: string): string[] {
  const { project, git, skills, hidden } = limits;
  const home = realPath(env["HOME"] ?? "/");
  const gitFiles = [
    join(home, ".gitconfig"),
    ...["config", "ignore", "attributes"].map((name) => configPath(env, "XDG_CONFIG_HOME", ".config", `git/${name}`)),
    ...gitConfigFiles(env),
  ];
  const programs = [...installationsOnPath(env["PATH"], [home, ...hidden], [project]), ...SYSTEM_DIRECTORIES];
  const shown = [...programs, git, ...gitFiles].filter((path) => !isHidden(limits, realPath(path)));
  const readable = [project, installationOf(program), ...skills, ...shown].filter((path) => existsSync(path));
  const denied = readable.flatMap((path) => hiddenBelow(limits, path));
  const rules = new Map([
    ...[":minimal", ":workspace_roots", ...readable].map((path) => [path, "read"] as const),
    ...denied.map((path) => [path, "deny"] as const),
  ]);
  const table = [...rules].map(([path, access]) => `${JSON.stringify(path)}="${access}"`).join(",");
  return [
    `permissions.${NAME}={filesystem={${table}}}`,
    `default_permissions="${NAME}"`,
    'approval_policy="on-request"',
    'approvals_reviewer="user"',
    ...KEY_VARIABLES.filter((name) => name in env).map((name) => `shell_environment_policy.set.${name}=""`),
  ].flatMap((setting) => ["-c", setting]);
}

function installationOf(program: string): string {
  const file = realPath(program);
  return /^.+?\/node_modules(?=\/)/.exec(file)?.[0] ?? file;
}
