/** The paths that a sandbox hides, and that an agent program without a sandbox does not read unasked. */
import { join, resolve } from "node:path";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import type { Sandbox } from "./place.ts";
import { programDirectories } from "./program-state.ts";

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

export const outermost = (paths: readonly string[]): string[] =>
  [...new Set(paths)].filter((path) => !paths.some((other) => other !== path && isWithin(other, path)));

export function managerSecrets({ data, workspace, forgeTokenFile, checkout }: Sandbox): string[] {
  return [
    /^(.+)\/spaces\/[^/]+\/(?:managed|remote\/[^/]+)$/.exec(resolve(data))?.[1] ?? data,
    join(workspace, ".cotal/desk"),
    ...(forgeTokenFile === undefined ? [] : [forgeTokenFile]),
    ...(checkout?.untrusted?.hidden ?? []),
  ];
}

export const userSecrets = (env: NodeJS.ProcessEnv, home: string): string[] => [
  join(env["XDG_STATE_HOME"] || join(home, ".local/state"), "cotal"),
  ...KEYS.map((name) => join(home, name)),
  ...programDirectories(env, home),
];

export const serviceLogins = (home: string): string[] => SERVICE_LOGINS.map((name) => realPath(join(home, name)));

/** Lists the manager's state directory, the default one, its token and the user's keys. None is inside another. */
export const secretPaths = (sandbox: Sandbox, env: NodeJS.ProcessEnv, home: string): string[] =>
  outermost([...managerSecrets(sandbox), ...userSecrets(env, home)].map(realPath));
