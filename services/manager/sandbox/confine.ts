/**
 * Wraps a command so that it runs in a sandbox. See docs/coding/sandbox.md for what that allows.
 *
 * Invariants
 * 1. If the sandbox cannot be made as described, this throws. It never returns a weaker one.
 * 2. No mount follows a link that a sandboxed process could have made.
 */
import { existsSync, lstatSync, mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { basename, delimiter, dirname, isAbsolute, join, relative, resolve } from "node:path";
import { loopbackPort } from "../../../shared/agents/sandbox/settings.ts";
import { nodeProgram } from "../../../shared/core/node-program.ts";
import { TEAM_FILE } from "../../../shared/agents/files/team-file.ts";
import { cacheOf, scratchOf } from "../../../shared/agents/programs/worktree-folder.ts";
import {
  GIT_PARAMETERS,
  gitConfigFiles,
  joinParameters,
  singleQuote,
} from "../../../shared/agents/programs/git-variables.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { managerProgram } from "../../../shared/agents/programs/manager-programs.ts";
import { ISOLATION, requireBubblewrap, sandboxError } from "../../../shared/agents/sandbox/bubblewrap.ts";
import {
  type Mount,
  isDirectory,
  mountArguments,
  mountAt,
  mountsOf,
  realPath,
} from "../../../shared/agents/sandbox/mounts.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import type { Sandbox, SandboxPlace } from "./place.ts";
import { PERSONAL_DIRECTORIES, toolchainPaths } from "./foreign-code.ts";
import { branchDirectory, ensureFile, gitSettingPaths, linkedEntries, worktreeMounts } from "./repository.ts";
import { secretPaths, serviceLogins } from "./hidden-paths.ts";

export type Confinable = CommandLine & {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** The socket of `proxy.ts`. If hosts are listed and it is absent, there is no network. */
  readonly proxy?: string | undefined;
  /** Whether it runs someone else's code. It then sees nothing personal, and has no network without a proxy. */
  readonly isForeign?: boolean;
  /** Whether the program handles signals to its process group itself, instead of being killed. */
  readonly handlesSignals?: boolean;
  readonly mounts?: readonly Mount[];
  /** Further programs and files that it needs, in case they are in a temporary directory. */
  readonly needs?: readonly string[];
  /** See `Launch.build`. */
  readonly build?: string | undefined;
};

export type Confined = CommandLine & {
  readonly env: Record<string, string>;
  /** Linux removes a mount when its path is replaced from outside, so the sandbox is intact only while these last. */
  readonly guarded: readonly string[];
};

/** Other programs keep their sockets in these, and a read-only socket still accepts connections. */
const TEMPORARY = ["/tmp", "/var/tmp", "/run", "/dev"];
const OWN_TEMPORARY = "/tmp/sandbox";
/** Signing keys are out of reach, and packs are read-only. */
const GIT_SETTINGS = ["commit.gpgSign=false", "tag.gpgSign=false", "gc.auto=0", "maintenance.auto=false"];
const ENVIRONMENT = {
  TMPDIR: OWN_TEMPORARY,
  XDG_CACHE_HOME: `${OWN_TEMPORARY}/cache`,
  XDG_STATE_HOME: `${OWN_TEMPORARY}/state`,
  npm_config_cache: `${OWN_TEMPORARY}/cache/npm`,
};
/** Keeps a signal to the process group from ending bubblewrap before the program has handled it. */
const IGNORE_SIGNALS = ["-c", 'trap "" HUP INT QUIT TERM; exec "$@"', "sh"];

export function confine(sandbox: Sandbox, request: Confinable, managerEnv = process.env): Confined {
  const bubblewrap = requireBubblewrap({ env: managerEnv });
  const { checkout, hosts } = sandbox;
  const { cwd, proxy, handlesSignals = false, isForeign = false } = request;
  const extra = [...(request.mounts ?? []), ...mountsOf("read", proxy === undefined ? [] : [realPath(dirname(proxy))])];
  const home = realPath(managerEnv["HOME"] || homedir());
  const secrets = secretPaths(sandbox, managerEnv, home);
  const root = writableRoot(checkout?.path ?? cwd, sandbox, home, secrets);
  const writable = checkout === undefined ? [] : [checkout.path, scratchOf(checkout.path)];
  const starter = managerProgram("sandbox/main", request.build);
  const searched = [managerEnv, ...(checkout ? [request.env] : [])].flatMap(
    (env) => env["PATH"]?.split(delimiter) ?? [],
  );
  const programs = [starter, nodeProgram(), ...searched.filter(isAbsolute)];
  const guarded =
    checkout === undefined ? protectedPaths(root, sandbox, home, [...programs, ...gitConfigFiles(managerEnv)]) : [];

  const existing = (paths: readonly (string | undefined)[]): string[] =>
    paths
      .flatMap((path) => (path && isDirectory(path) ? realPath(path) : []))
      .filter((path) => !isWithin(root, path) && path !== "/");
  const temporary = [
    ...existing([...TEMPORARY, managerEnv["TMPDIR"], managerEnv["XDG_RUNTIME_DIR"]]).filter((path) => path !== home),
    ...existing(isForeign ? [home, ...PERSONAL_DIRECTORIES] : []),
  ];
  const hidden = [...secrets, ...(isForeign ? serviceLogins(home) : [])];
  const mounts: Mount[] = [
    ...mountsOf("private", [...new Set(temporary)]),
    { access: "private", path: OWN_TEMPORARY },
    { access: "write", path: root },
    ...mountsOf("read", guarded),
    ...(checkout === undefined ? [] : worktreeMounts(checkout)),
    ...mountsOf("write", checkout === undefined ? [] : [scratchOf(root)]),
    ...mountsOf("read", checkout === undefined ? [] : [cacheOf(root)]),
    ...mountsOf(
      "hidden",
      hidden.filter((path) => !extra.some((mount) => mount.path === path)),
    ),
    ...extra,
  ];
  // A link that the sandbox can write must not decide what it sees.
  const isFixed = (path: string): boolean => isAbsolute(path) && !writable.some((each) => isWithin(each, path));
  const files = [...programs, request.file, ...request.args, ...(request.needs ?? [])].filter(isFixed);
  const gitFiles = gitConfigFiles(request.env).filter(isFixed).map(realPath);
  const directories = [home, sandbox.workspace, checkout?.repository ?? root, "/etc/resolv.conf"].map(realPath);
  const toolchains = isForeign ? toolchainPaths([managerEnv, request.env], { home, secrets, writable }) : [];
  for (const path of new Set([...directories, ...gitFiles, ...toolchains, ...files.flatMap(installationOf)])) {
    const around = mountAt(mounts, path);
    if (around?.access === "private" && temporary.includes(around.path) && !temporary.includes(path))
      mounts.push(...mountsOf("read", [path]));
  }
  mounts.push(...mountsOf("hidden", reachableSockets(mounts, extra)));

  const ports = hosts?.flatMap((host) => loopbackPort(host) ?? []);
  const start = proxy !== undefined || handlesSignals ? [nodeProgram(), starter, JSON.stringify({ proxy, ports })] : [];
  const network = hosts === undefined && !isForeign ? [] : ["--unshare-net"];
  const args = [...ISOLATION, ...network, ...mountArguments(mounts), "--chdir", checkout ? cwd : root];
  // The shell and bubblewrap itself run outside, and must not load programs or libraries that the sandbox can write.
  const isInner = ([, value = ""]: [string, string | undefined]): boolean =>
    writable.some((path) => value.includes(path));
  const gitSettings = joinParameters(request.env[GIT_PARAMETERS], ...GIT_SETTINGS.map(singleQuote));
  const variables = Object.entries<string | undefined>({ ...request.env, [GIT_PARAMETERS]: gitSettings });
  args.push(...variables.filter(isInner).flatMap(([name, value]) => ["--setenv", name, value ?? ""]));
  const outer = Object.fromEntries(variables.filter((variable) => !isInner(variable))) as Record<string, string>;
  args.push("--", ...start, request.file, ...request.args);
  return {
    ...(handlesSignals
      ? { file: "/bin/sh", args: [...IGNORE_SIGNALS, bubblewrap, ...args] }
      : { file: bubblewrap, args }),
    env: { PATH: managerEnv["PATH"] ?? "", ...outer, ...ENVIRONMENT },
    guarded: checkout === undefined ? guarded : branchDirectory(checkout),
  };
}

function writableRoot(directory: string, { workspace }: SandboxPlace, home: string, secrets: string[]): string {
  const root = realPath(directory);
  const next = "give the agent a project's directory, or a worktree";
  if ([home, ...TEMPORARY].some((path) => isWithin(root, path)))
    throw sandboxError(`it would have to let the agent change all of ${root}`, next);
  if (secrets.some((path) => isWithin(path, root))) throw sandboxError(`it must hide ${root}`, next);
  if (isWithin(workspace, directory) && !isWithin(realPath(workspace), root))
    throw sandboxError(`${directory} is a link to a directory outside the workspace`, next);
  return root;
}

/** Lists what in `root` decides which programs run outside the sandbox, and creates what an agent must not. */
function protectedPaths(root: string, place: SandboxPlace, home: string, programs: readonly string[]): string[] {
  const workspace = realPath(place.workspace);
  const personas = resolve(workspace, relative(place.workspace, resolve(place.workspace, place.personas)));
  const projects = [...new Set([workspace, root])];
  const isInside = (path: string): boolean => path !== root && isWithin(root, path);
  const required = [
    join(workspace, ".git"),
    join(workspace, ".cotal"),
    join(workspace, TEAM_FILE),
    personas,
    ...projects.flatMap((project) => gitSettingPaths(project, home)),
  ];
  const optional = [
    ...projects.flatMap((project) => [".git", ".cotal", TEAM_FILE, "do.js"].map((name) => join(project, name))),
    ...linkedEntries(personas),
    ...programs.map((path) => realPath(path).replace(/(\/node_modules)\/.*/, "$1")),
  ].filter((path) => existsSync(path));
  const paths = [...new Set([...required, ...optional])].filter(isInside);
  for (const path of paths) {
    if (realPath(path) !== path || lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true)
      throw sandboxError(`it cannot protect ${path}, which is reached through a link`, "give the agent a worktree");
    if (basename(path) === TEAM_FILE) ensureFile(path);
    else if (!existsSync(path)) mkdirSync(path, { recursive: true });
  }
  return paths.filter((path) => !paths.some((other) => other !== path && isWithin(other, path)));
}

/** Returns what a program needs in order to run: its npm installation, or else its directory and itself. */
function installationOf(file: string): string[] {
  if (!existsSync(file)) return [];
  const path = realPath(file);
  const installation = /^(.+?)\/(?:node_modules|services\/manager\/(?:runner|sandbox))\//.exec(path)?.[1];
  return [...(installation === undefined ? [] : [installation]), isDirectory(path) ? path : dirname(path), path];
}

/** Lists the sockets on which something listens now, such as Docker's in the home directory, that no rule hides. */
function reachableSockets(mounts: readonly Mount[], wanted: readonly Mount[]): string[] {
  const listed = tryReadFile("/proc/net/unix")?.match(/(?<= 00010000 \w+ \w+ +\d+ )\/.*/g) ?? [];
  return [...new Set(listed.map(realPath))].filter((path) => {
    const around = mountAt(mounts, path);
    if (around === undefined) return true;
    return ["read", "write"].includes(around.access) && !wanted.includes(around);
  });
}

export type CommandLine = { readonly file: string; readonly args: readonly string[] };
