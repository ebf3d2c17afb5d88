/** Lets programs with different user ids work on the same files. */
import { WORKSPACE_ID } from "../user-ids.ts";
import type { CommandLine } from "../sandbox/confine.ts";

/**
 * Wraps a command so that its group can change the files that it creates. Others can read the workspace's, but not a task's.
 *
 * Node's `spawn` enters `cwd` before it drops privileges, so a symbolic link could lead into another user's private
 * directory. The shell repeats the `cd` as the unprivileged user, which fails in that case.
 */
export function inSharedWorkspace(cwd: string, { file, args }: CommandLine, gid: number): CommandLine {
  const umask = gid === WORKSPACE_ID ? "002" : "007";
  return { file: "/bin/sh", args: ["-c", `umask ${umask} && cd "$1" && shift && exec "$@"`, "sh", cwd, file, ...args] };
}
