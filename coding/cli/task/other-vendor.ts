/** Finds the agent program that `cotal do` offers when another one reaches its usage limit. */
import { PRESET_NAMES, type PresetName } from "../../../shared/agents/files/persona.ts";
import { isOnPath } from "../../../shared/agents/programs/find.ts";
import { PROGRAMS } from "../../../shared/agents/programs/programs.ts";
import { SIGN_IN_CHECKS } from "../../../shared/agents/programs/sign-in.ts";

/** Returns a program besides `own` that is installed on this machine, and not known to be signed out. */
export function otherVendor(own: PresetName, env = process.env): PresetName | undefined {
  if (PROGRAMS[own] === undefined) return undefined;
  const signIn = { env, cwd: process.cwd(), platform: process.platform };
  return PRESET_NAMES.find(
    (name) => name !== own && isOnPath(PROGRAMS[name]?.program, env) && SIGN_IN_CHECKS[name]?.(signIn) !== "missing",
  );
}
