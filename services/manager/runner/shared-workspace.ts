/** Lets programs with different user ids work on the same files. */

export type CommandLine = { readonly file: string; readonly args: readonly string[] };

/**
 * Wraps a command so that every user can change the files that it creates. The shell enters `cwd` again because `spawn`
 * does so before it drops privileges, which would let a symbolic link lead into another user's private directory.
 */
export function inSharedWorkspace(cwd: string, { file, args }: CommandLine): CommandLine {
  return { file: "/bin/sh", args: ["-c", 'umask 0 && cd "$1" && shift && exec "$@"', "sh", cwd, file, ...args] };
}
