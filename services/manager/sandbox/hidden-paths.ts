/** The paths that a sandbox hides, and that an agent program without a sandbox does not read unasked. */
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { PRESETS } from "../../../shared/agents/programs/presets.ts";
import {
  cannotLimitReading,
  needsReadLimits,
  projectDirectories,
} from "../../../shared/agents/programs/presets/preset.ts";
import { PROGRAMS } from "../../../shared/agents/programs/programs.ts";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import type { ReadLimits } from "../../../shared/agents/sandbox/read-limits.ts";
import { sandboxOf } from "../../../shared/agents/sandbox/settings.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import type { AgentCommand, Launch } from "../runner/control/protocol.ts";
import type { Sandbox } from "./place.ts";
import { programDirectories, programSkills } from "./program-state.ts";
import { commonDirectory } from "./repository.ts";

const KEYS = [
  ".ssh",
  ".gnupg",
  ".docker",
  ".kube",
  ".config/gh",
  ".netrc",
  ".git-credentials",
  ".config/git/credentials",
];
/** A program may sign in to its model's provider with one of these, and a command to a registry. */
const SERVICE_LOGINS = [
  ".aws",
  ".azure",
  ".config/gcloud",
  ".npmrc",
  ".yarnrc.yml",
  ".pypirc",
  ".cargo/credentials",
  ".cargo/credentials.toml",
  ".gem/credentials",
  ".m2/settings.xml",
  ".gradle/gradle.properties",
];

const outermost = (paths: readonly string[]): string[] =>
  [...new Set(paths)].filter((path) => !paths.some((other) => other !== path && isWithin(other, path)));

function managerSecrets({ data, workspace, forgeTokenFile, checkout }: Sandbox): string[] {
  return [
    /^(.+)\/spaces\/[^/]+\/(?:managed|remote\/[^/]+)$/.exec(resolve(data))?.[1] ?? data,
    join(workspace, ".cotal/desk"),
    ...(forgeTokenFile === undefined ? [] : [forgeTokenFile]),
    ...(checkout?.untrusted?.hidden ?? []),
  ];
}

const userSecrets = (env: NodeJS.ProcessEnv, home: string): string[] => [
  join(env["XDG_STATE_HOME"] || join(home, ".local/state"), "cotal"),
  ...KEYS.map((name) => join(home, name)),
  ...programDirectories(env, home),
];

export const serviceLogins = (home: string): string[] => SERVICE_LOGINS.map((name) => realPath(join(home, name)));

/** Lists the manager's state directory, the default one, its token and the user's keys. None is inside another. */
export const secretPaths = (sandbox: Sandbox, env: NodeJS.ProcessEnv, home: string): string[] =>
  outermost([...managerSecrets(sandbox), ...userSecrets(env, home)].map(realPath));

/** `dir` is the agent's directory. Returns undefined if its persona lets it read everything, or its program is unknown. */
export function readLimitsOf(
  dir: string,
  { persona, cwd, place, user }: Launch,
  { preset, ...program }: Pick<AgentCommand, "preset" | "file" | "env">,
  managerEnv: NodeJS.ProcessEnv,
): ReadLimits | undefined {
  if (PROGRAMS[preset] === undefined || !needsReadLimits(persona)) return undefined;
  const isSandboxed = sandboxOf(persona) !== undefined;
  const problem = PRESETS[preset].limitsProblem?.({ ...program, user, isSandboxed });
  // These two protect the hidden paths already. Without its own sandbox, Codex also runs no command unasked.
  if (problem !== undefined && (user !== undefined || isSandboxed)) return undefined;
  if (problem !== undefined) throw cannotLimitReading(persona, problem);
  const home = user?.home ?? (managerEnv["HOME"] || homedir());
  const ofManager = place === undefined ? [] : managerSecrets(place);
  const hidden = [dir, ...ofManager, ...userSecrets(managerEnv, home), ...serviceLogins(home)];
  const project = realPath(projectDirectories(cwd).at(-1) ?? cwd);
  return {
    project,
    git: commonDirectory(project),
    skills: programSkills(preset, managerEnv, home).map(realPath),
    // A process's directory has its variables, and links to its files.
    hidden: outermost([...hidden.map(realPath), "/proc"]),
  };
}
