/** Finds bubblewrap, and checks that it works on this machine. */
import { spawnSync } from "node:child_process";
import { delimiter, isAbsolute, join } from "node:path";
import { isExecutable } from "../../core/files.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { mountArguments } from "./mounts.ts";

/** Without its own process ids, a sandbox could reach other processes' files and environment through `/proc`. */
export const ISOLATION = ["--unshare-user", "--unshare-pid", "--unshare-ipc", "--cap-drop", "ALL"];

export const INSTALL_BUBBLEWRAP = "install bubblewrap 0.5 or newer, as with: sudo apt install bubblewrap";
const ALLOW_NAMESPACES =
  "allow unprivileged user namespaces for bwrap; containers and Ubuntu's AppArmor forbid them by default (see docs/coding/sandbox.md)";
const CHECK_MOUNT = "try again; if the same mount fails again, repair or unmount it";
const CHECK_MS = 30_000;
/** Bubblewrap fails in this way if a mount disappears while it starts, as happens when any container stops. */
const MOUNT_FAILED = /Unable to apply mount flags/;
const MOUNT_ATTEMPTS = 3;

export type SandboxMachine = {
  readonly env: NodeJS.ProcessEnv;
  readonly platform?: NodeJS.Platform | undefined;
  /** Whether agents run as other users. */
  readonly hasOwnHome?: boolean | undefined;
};

/** Where bubblewrap is started: as a user other than this process's, or inside a sandbox. */
export type Starter = {
  readonly user?: { readonly uid: number; readonly gid: number } | undefined;
  readonly isSandboxed?: boolean;
};

const working = new Set<string>();

export const sandboxError = (why: string, next: string): CotalError =>
  notExecuted(ErrorCode.FailedPrecondition, `the sandbox is unavailable: ${why}`, next);

/** Returns the path of `bwrap`. Throws, with what to install or change, if it cannot make a sandbox. */
export function requireBubblewrap({ env, platform = process.platform, hasOwnHome }: SandboxMachine): string {
  if (platform !== "linux")
    throw sandboxError(
      `it needs Linux, and this is ${platform}`,
      "run Cotal in a Linux virtual machine with bubblewrap",
    );
  if (hasOwnHome === true) {
    throw sandboxError(
      "this manager gives each agent its own user instead (COTAL_MANAGER_HOMES)",
      "remove sandbox from the persona, or start it on another manager",
    );
  }
  const file = findBubblewrap(env);
  if (file === undefined)
    throw sandboxError(
      "the program bwrap was not found",
      `${INSTALL_BUBBLEWRAP}; if it is installed, restart the space with it on PATH`,
    );
  const failure = bubblewrapFailure(file);
  if (failure !== undefined) throw sandboxError(failure, nextStepAfter(failure));
  return file;
}

/** npm puts the project's own programs on PATH, and an agent may be able to add one. */
export const findBubblewrap = (env: NodeJS.ProcessEnv): string | undefined =>
  (env["PATH"] ?? "")
    .split(delimiter)
    .filter((directory) => isAbsolute(directory) && !directory.includes("/node_modules/"))
    .map((directory) => join(directory, "bwrap"))
    .find(isExecutable);

/** Returns why `file` cannot make a sandbox, if it cannot. */
export function bubblewrapFailure(file: string, starter: Starter = {}): string | undefined {
  const key = JSON.stringify([file, starter.user === undefined, starter.isSandboxed === true]);
  if (working.has(key)) return undefined;
  let failure = trySandbox(file, starter);
  for (let attempt = 1; attempt < MOUNT_ATTEMPTS && MOUNT_FAILED.test(failure ?? ""); attempt += 1)
    failure = trySandbox(file, starter);
  if (failure === undefined) working.add(key);
  return failure;
}

/** Runs an empty command in a sandbox. Returns the first line of the error, or undefined if the command ran. */
function trySandbox(file: string, { user, isSandboxed }: Starter): string | undefined {
  const mounts = mountArguments([{ path: "/tmp", access: "hidden" }]);
  const sandbox = [...ISOLATION, "--unshare-net", ...mounts, "--"];
  const args = [...(isSandboxed === true ? [...sandbox, file] : []), ...sandbox, "/bin/sh", "-c", ":"];
  const options = { env: {}, cwd: "/", encoding: "utf8", timeout: CHECK_MS, uid: user?.uid, gid: user?.gid } as const;
  const { status, stderr, error } = spawnSync(file, args, options);
  if (status === 0) return undefined;
  const output = error?.message ?? stderr.trim().split("\n")[0]?.slice(0, 300);
  return output || `${file} failed`;
}

function nextStepAfter(failure: string): string {
  if (/unknown option/i.test(failure)) return INSTALL_BUBBLEWRAP;
  return MOUNT_FAILED.test(failure) ? CHECK_MOUNT : ALLOW_NAMESPACES;
}
