/** Lets programs with different user ids work on the same files. */

export type CommandLine = { readonly file: string; readonly args: readonly string[] };

/**
 * Wraps a command so that every user can change the files that it creates (`umask 0`).
 *
 * Node's `spawn` enters `cwd` before it drops privileges, so a symbolic link could lead into another user's private
 * directory. The shell repeats the `cd` as the unprivileged user, which fails in that case.
 */
export function inSharedWorkspace(cwd: string, { file, args }: CommandLine): CommandLine {
  return { file: "/bin/sh", args: ["-c", 'umask 0 && cd "$1" && shift && exec "$@"', "sh", cwd, file, ...args] };
}
