/** The spawns that no manager can perform. They fail with L4000, and `check` warns of those that it can see. */

/** The standard's name for a manager that runs agents as its own processes, which is the only way that Cotal has. */
const RUNTIME = "pty";

/** Returns why a spawn with these options fails. A `cwd` or `runtime` that is not text is taken to be valid. */
export function spawnProblem({ cwd, placement, runtime }: Readonly<Record<string, unknown>>): string | undefined {
  if (cwd !== undefined && placement === undefined) return "`cwd` needs `placement`, which says whose directory it is";
  if (typeof cwd === "string" && !cwd.startsWith("/")) return "`cwd` must be an absolute path";
  if (typeof runtime === "string" && runtime !== RUNTIME)
    return `the runtime ${JSON.stringify(runtime)} is unknown; managers have only "${RUNTIME}"`;
  return undefined;
}
