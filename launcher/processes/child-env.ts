/** Builds the environment of child processes. Secrets are passed as file paths, never as values. */
import { timingsEnv } from "../../shared/core/async/timings.ts";
import { LIFETIME_LIMIT } from "../../shared/core/keys/lifetimes.ts";
import { STRICT_VARIABLE } from "../../shared/core/strict.ts";
import { WEB_ORIGINS_VARIABLE } from "../../shared/identity/contract/web-origins.ts";
import { assetPath } from "../program-path.ts";

const CACHE = assetPath("node_modules/.cache/cotal");

/**
 * Returns the directory for Node's compile cache, which halves a child's start-up time. It is beside the code so that
 * only the code's owner can write to it. If it is not writable, Node runs without a cache.
 */
export function compileCache(): string {
  return process.env["NODE_COMPILE_CACHE"] ?? CACHE;
}

/** With the value `off`, desktop notifications are shown only for spaces that have turned them on. */
export const DESKTOP_VARIABLE = "COTAL_NOTIFY_DESKTOP";

/** With the value `off`, no space sleeps. */
export const SLEEP_VARIABLE = "COTAL_SLEEP";

const FLOOD_SETTING = /^COTAL_(?:FLOOD_RESPONSE|[A-Z]+_REQUEST_RATE)$/;

const WEBSOCKET_SETTINGS: ReadonlySet<string> = new Set([
  "COTAL_BROKER_WEBSOCKET",
  WEB_ORIGINS_VARIABLE,
  "COTAL_AUTH_CLIENT_SERVERS",
  "COTAL_AUTH_REGISTER_AT_BROKER",
  "COTAL_AUTH_SERVICE_ENDPOINTS",
]);

/**
 * Drops `NODE_OPTIONS` and `COTAL_*`, which are meant for the CLI. Keeps the limit on credential lifetimes, strict
 * mode, the choices about desktop notifications, sleep, syncing, draining and WebSocket, and the settings for clients
 * that send too many requests.
 */
const isInherited = (name: string): boolean =>
  name === LIFETIME_LIMIT.variable ||
  name === STRICT_VARIABLE ||
  name === DESKTOP_VARIABLE ||
  name === SLEEP_VARIABLE ||
  name === "COTAL_BROKER_SYNC" ||
  name === "COTAL_DRAIN_MS" ||
  WEBSOCKET_SETTINGS.has(name) ||
  FLOOD_SETTING.test(name) ||
  (!name.startsWith("COTAL_") && name !== "NODE_OPTIONS");

/** Returns the inherited part of this process's environment, plus `overrides`. */
export function childEnv(overrides: Readonly<Record<string, string>> = {}): Record<string, string> {
  const inherited = Object.entries(process.env).filter(
    (entry): entry is [string, string] => entry[1] !== undefined && isInherited(entry[0]),
  );
  return {
    ...Object.fromEntries(inherited),
    NODE_COMPILE_CACHE: compileCache(),
    ...timingsEnv(process.env),
    ...overrides,
  };
}
