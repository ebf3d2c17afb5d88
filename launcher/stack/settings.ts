/**
 * Chooses the port, auth mode and spaces for `cotal up`, and builds each daemon's environment from them.
 *
 * A state directory keeps its original auth mode. The modes store data in different places, so switching would look
 * like data loss, and a flag must never turn authentication off.
 */
import { type DaemonName, daemonVariable } from "../../shared/identity/keys/daemons.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import type { AuthMode } from "../../shared/core/contract/space-settings.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { WEB_ORIGINS_VARIABLE } from "../../shared/identity/contract/web-origins.ts";
import { assertNoCaseVariant } from "../../shared/identity/keys/space-case.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { DEFAULT_PORT, knownSpaces, launcherPaths, readSavedSettings } from "../../shared/local/state-folder.ts";
import { savedFileSettings } from "./file-settings.ts";

export type RequestedStackSettings = {
  readonly space?: string | undefined;
  readonly port?: number | undefined;
  readonly auth?: AuthMode | undefined;
};
export type ResolvedStackSettings = { readonly port: number; readonly auth: AuthMode; readonly spaces: string[] };

const DEFAULT_AUTH: AuthMode = "user";

/** Uses the requested settings, falling back to the saved ones and then the defaults. */
export function resolveStackSettings(
  state: string,
  space: string,
  requested: RequestedStackSettings,
): ResolvedStackSettings {
  const saved = readSavedSettings(state);
  const existingMode = saved?.auth ?? inferAuthMode(state);
  const auth = requested.auth ?? existingMode ?? DEFAULT_AUTH;
  if (existingMode !== undefined && existingMode !== auth) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `${state} was created with auth mode ${existingMode}, not ${auth}`,
      `choose another directory with --state, or omit --auth ${auth}`,
    );
  }
  // An open broker always gets `space`. Otherwise the project may have another default.
  if (requested.space !== undefined || auth === "open") assertNoCaseVariant(state, space, saved?.spaces);
  const spaces = [...new Set([...(saved?.spaces ?? []), space])];
  return { port: requested.port ?? saved?.port ?? DEFAULT_PORT, auth, spaces };
}

/** Infers the auth mode from the spaces when the saved settings are missing. One `user` space makes it `user`. */
function inferAuthMode(state: string): AuthMode | undefined {
  const modes = knownSpaces(state).map((space) => storedAuthMode(state, space));
  return modes.includes("user") ? "user" : modes.find((mode) => mode !== undefined);
}

const CONFIGURABLE_DAEMONS: readonly DaemonName[] = ["delivery", "workflow", "serving", "a2a"];

/**
 * Returns the user's `COTAL_<DAEMON>_*` variables for one daemon or all configurable ones. `…_KEYS`, the daemon's key
 * folder, is left out because the launcher sets it.
 */
export function userDaemonSettings(only?: DaemonName): Record<string, string> {
  const daemons = CONFIGURABLE_DAEMONS.filter((daemon) => only === undefined || daemon === only);
  const names = Object.keys(process.env).filter((name) =>
    daemons.some((daemon) => name.startsWith(daemonVariable(daemon, "")) && name !== daemonVariable(daemon, "KEYS")),
  );
  return Object.fromEntries(names.map((name) => [name, process.env[name] ?? ""]));
}

export function daemonEnv(
  name: DaemonName,
  state: string,
  server: string,
  { auth, spaces }: Pick<ResolvedStackSettings, "auth" | "spaces">,
): Record<string, string> {
  const own: Record<string, string> = {
    ...userDaemonSettings(name),
    ...(name === "delivery" && savedFileSettings(state)),
    [daemonVariable(name, "KEYS")]: trustPaths(state).keys(name, "{space}"),
  };
  // Open spaces are listed, because they have no key folders to discover.
  if (auth === "open") return { ...own, COTAL_SERVERS: server, COTAL_BROKER: "open", COTAL_SPACES: spaces.join(",") };
  const env = { ...own, COTAL_SERVERS: server, COTAL_SPACES: "*" };
  if (name === "serving") {
    // A port file would override `COTAL_SERVING_PORT`, so there is none if the user chose a port.
    return { ...env, COTAL_SERVING_PORT_FILE: own["COTAL_SERVING_PORT"] ? "" : launcherPaths(state).servingPort };
  }
  if (name === "delivery") return { ...env, COTAL_DELIVERY_PUBLISHED_FILE: launcherPaths(state).published("{space}") };
  if (name === "a2a") {
    return {
      ...env,
      COTAL_A2A_PORT_FILE: own["COTAL_A2A_PORT"] ? "" : launcherPaths(state).a2aPort,
      COTAL_A2A_EXCHANGE: launcherPaths(state).exchangeFile("{space}"),
    };
  }
  if (name !== "auth") return env;
  // The development issuer signs in anyone who can read the state directory. `cotal up` prints a warning.
  return {
    ...env,
    COTAL_AUTH_LOOPBACK_FILE: launcherPaths(state).exchangeFile("{space}"),
    COTAL_AUTH_DEV_ISSUER: "true",
    // It is meant for the broker, which also accepts the value `off`. A local space has no public exchange.
    [WEB_ORIGINS_VARIABLE]: "",
    // Signing in creates the actor, so it needs no grant beforehand.
    COTAL_AUTH_POLICY: "auto",
  };
}
