/** Gives a local space the variables of the shell that starts work in it, and warns of those that come too late. */
import { isSignInVariable, unusedSettings, unusedVariables } from "../../../shared/local/manager-start.ts";
import { projectOf } from "../../../shared/local/project-spaces.ts";
import { readStoredVariables, storeVariables, variablesFile } from "../../../shared/local/space-variables.ts";
import { runningStack } from "../../../shared/local/stack-record.ts";
import type { Output } from "../output/output.ts";
import { isInCurrentProject, warn } from "./project-notices.ts";
import type { Target } from "./target.ts";

export const RESTART = "run cotal down, then cotal up here; that restarts the agents of every project";

type Start = {
  /** Set by the commands that would have started the space with this shell's variables, such as `cotal up`. */
  readonly startsSpace?: boolean;
  readonly personas?: string | undefined;
};

/** A space takes variables once while the broker runs, so that a later shell cannot change its provider by accident. */
export function provideVariables(
  out: Output,
  { state, space, server }: Pick<Target, "state" | "space" | "server">,
  { startsSpace = false, personas }: Start = {},
): void {
  const stack = runningStack(state);
  if (stack?.manager === undefined || stack.server !== server) return;
  const { manager } = stack;
  const stored = readStoredVariables(variablesFile(state, space));
  const project = projectOf(state, space)?.directory;
  const isHere = project === undefined || isInCurrentProject(project);
  const lacksKey = Object.keys(stored?.variables ?? {}).some((name) => isSignInVariable(name) && !process.env[name]);
  const isCurrent = stored !== undefined && stored.recipient === manager.variablesKey;
  const unused = unusedSettings(manager, personas);
  if (!isCurrent && manager.variablesKey !== undefined && (startsSpace || (isHere && !lacksKey))) {
    storeVariables(state, space, manager.variablesKey);
  } else if (isHere) {
    unused.push(...unusedVariables(isCurrent ? stored : manager));
  }
  if (unused.length === 0) return;
  const message = `agents do not get your ${unused.join(", ")}, because they keep the settings with which their space was started`;
  warn(out, message, RESTART);
}
