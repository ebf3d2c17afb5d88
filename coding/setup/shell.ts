/**
 * The settings of the shell in which `cotal do` ran. They replace the manager's in that task's worktree, because the
 * user may have activated a virtual environment or another version of a tool since the space started.
 */
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../shared/core/contract/json.ts";
import { tryReadFile } from "../../shared/core/files.ts";
import { gitConfigVariables } from "../../shared/agents/programs/git-variables.ts";
import { isToolchainVariable } from "../../shared/agents/programs/toolchain-variables.ts";

const Variables = z.record(z.string(), z.string());

export const Shell = z.object({
  variables: Variables,
  /** Given only to the Git command that signs a commit. */
  signing: Variables,
  /** `XDG_CONFIG_HOME`, or an empty text. Only Git gets it, because agent programs have their sign-ins there too. */
  configHome: z.string().optional(),
});
export type Shell = z.infer<typeof Shell>;

export const SIGNING_VARIABLES = ["SSH_AUTH_SOCK", "GNUPGHOME", "DISPLAY", "DBUS_SESSION_BUS_ADDRESS"];

/** The names of settings such as `LC_ALL`, `GOFLAGS`, `PIP_INDEX_URL` and `npm_config_registry`. */
const OPTIONS = [
  /^(?:PATH|TZ|LANG|LC_\w+|HUSKY|EMAIL|GIT_(?:AUTHOR|COMMITTER)_(?:NAME|EMAIL))$/,
  /^(?:GO(?:FLAGS|PROXY|SUMDB|NOSUMDB|WORK)|CGO_ENABLED|RUSTFLAGS|CARGO_NET_OFFLINE)$/,
  /^(?:PIP|UV)_(?:(?:EXTRA_)?INDEX_URL|DEFAULT_INDEX|FIND_LINKS|NO_INDEX|OFFLINE|CERT)$/,
  /^(?:npm_config_registry|NPM_CONFIG_REGISTRY|COREPACK_NPM_REGISTRY)$/,
];
/** An address with a user name or a query may hold a password, as in `https://me:secret@example.com`. */
const HAS_CREDENTIAL = /:\/\/[^\s,]*[@?]/;

export function captureShell(env: NodeJS.ProcessEnv): Shell {
  const entries = Object.entries(env).flatMap(([name, value]) => (value ? [[name, value] as const] : []));
  const isKept = ([name, value]: readonly [string, string]): boolean =>
    isToolchainVariable(name) || (OPTIONS.some((pattern) => pattern.test(name)) && !HAS_CREDENTIAL.test(value));
  return {
    variables: { ...Object.fromEntries(entries.filter(isKept)), ...gitConfigVariables(env) },
    configHome: env["XDG_CONFIG_HOME"] ?? "",
    signing: Object.fromEntries(entries.filter(([name]) => SIGNING_VARIABLES.includes(name))),
  };
}

/** The file in a manager's data directory that has the shell for the worktrees of a persona. */
export const shellFile = (data: string, persona: string): string => join(data, "shells", `${persona}.json`);

export const readShell = (data: string, persona: string): Shell | undefined =>
  Shell.safeParse(parseJson(tryReadFile(shellFile(data, persona)) ?? "")).data;
