/** The environment variables that a space's agents and commands choose from. See `shared/local/space-variables.ts`. */
import { isGeneralVariable } from "../../shared/agents/programs/environment.ts";
import { curveKeyFromSeed } from "../../shared/core/keys/xkey.ts";
import { digestVariables } from "../../shared/local/manager-start.ts";
import { type StoredVariables, openVariables, readStoredVariables } from "../../shared/local/space-variables.ts";

export type SpaceVariables = {
  readonly env: NodeJS.ProcessEnv;
  /** Those that the space had, or may have had, before the broker was last started from another project's shell. */
  readonly missing: readonly string[];
};
export type ReadVariables = () => SpaceVariables;

export type VariableSettings = {
  readonly variablesFile?: string | undefined;
  readonly variablesKey?: string | undefined;
};

/** These belong to the user's login, so they differ after each restart of the machine, but not between projects. */
const SESSION_VARIABLES = ["SSH_AUTH_SOCK", "DBUS_SESSION_BUS_ADDRESS", "DISPLAY", "WAYLAND_DISPLAY", "TERM"];

const isManagersSetting = (name: string): boolean => name.startsWith("COTAL_") && !name.endsWith("_VARIABLES_KEY");
const isShared = (name: string): boolean => isGeneralVariable(name) || SESSION_VARIABLES.includes(name);

const ownVariables = (isWanted: (name: string) => boolean): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => isWanted(name)));

export const managersVariables: ReadVariables = () => ({ env: process.env, missing: [] });

export function spaceVariables({ variablesFile, variablesKey }: VariableSettings): ReadVariables {
  if (variablesFile === undefined || variablesKey === undefined) return managersVariables;
  const key = curveKeyFromSeed(variablesKey);
  let own: SpaceVariables | undefined;
  return () => {
    if (own !== undefined) return own;
    const stored = readStoredVariables(variablesFile);
    const opened = stored && openVariables(stored, key);
    if (opened === undefined) return borrowedVariables(stored);
    own = { env: { ...opened, ...ownVariables(isManagersSetting) }, missing: [] };
    return own;
  };
}

/** Until a space gets its variables again, it uses those of the manager that it is known to have had itself. */
function borrowedVariables(stored: StoredVariables | undefined): SpaceVariables {
  const managers = digestVariables(process.env, stored?.salt).variables;
  const isSame = (name: string): boolean => stored !== undefined && stored.variables[name] === managers[name];
  const env = ownVariables((name) => isManagersSetting(name) || isShared(name) || (name in managers && isSame(name)));
  return {
    env,
    missing: Object.keys(stored?.variables ?? managers).filter((name) => env[name] === undefined && !isShared(name)),
  };
}
