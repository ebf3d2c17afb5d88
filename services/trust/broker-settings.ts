/** Reads the broker's settings that an operator gives as environment variables. An empty variable counts as unset. */
import { join } from "node:path";
import { badRequest } from "../../shared/core/contract/errors.ts";
import { readIfThere } from "../../shared/core/files.ts";
import { writePrivate } from "../../shared/identity/keys/folder.ts";
import {
  WEBSOCKET_VARIABLE,
  WEB_ORIGINS_FORM,
  WEB_ORIGINS_VARIABLE,
  parseWebOrigins,
} from "../../shared/identity/contract/web-origins.ts";
import { DEFAULT_SYNC, type SyncMode, type WebSocketConfig, webSocketConfigText } from "./server-config.ts";
import { brokerSettingFile } from "../../shared/local/web-pages.ts";

/** The choice is saved, because any command can start a local broker, also from a shell that lacks the variable. */
export function resolveSyncMode(state: string): SyncMode {
  const file = join(state, "broker", "sync");
  const saved = readIfThere(file)?.trim() ?? DEFAULT_SYNC;
  const mode = process.env["COTAL_BROKER_SYNC"] || saved;
  if (mode !== "1s" && mode !== "always")
    throw badRequest(`COTAL_BROKER_SYNC is ${JSON.stringify(mode)}`, "set it to 1s or always");
  if (mode !== saved) writePrivate(file, mode);
  return mode;
}

/** Returns the line that overrides the variable in Compose's `nats-server.conf`, or nothing for the default. */
export function syncOverrideText(state: string): string {
  const mode = resolveSyncMode(state);
  return mode === DEFAULT_SYNC ? "" : `SYNC_INTERVAL: "${mode}"\n`;
}

/** Returns the line of configuration that makes the broker ping its clients more often, or nothing. */
export function clientPingText(): string {
  const interval = process.env["COTAL_BROKER_CLIENT_PING"] ?? "";
  if (interval === "") return "";
  if (!/^[1-9]\d{0,3}s$/.test(interval))
    throw badRequest(`COTAL_BROKER_CLIENT_PING is ${JSON.stringify(interval)}`, "set it to whole seconds, such as 4s");
  return `ping_interval: "${interval}"\n`;
}

/** Returns a local broker's WebSocket listener, if it has one. Like the sync mode, its settings are saved. */
export function resolveWebSocket(state: string): WebSocketConfig | undefined {
  const origins = savedSetting(state, WEB_ORIGINS_VARIABLE, parseOrigins);
  const port = savedSetting(state, WEBSOCKET_VARIABLE, parseWebSocketPort);
  return port === undefined ? undefined : { port, origins };
}

/**
 * Parses the environment variable, or else its saved value. The value `off` clears it, and `parse` then gets the empty
 * string. A value for which `parse` throws is not saved.
 */
function savedSetting<T>(state: string, variable: string, parse: (text: string) => T): T {
  const file = brokerSettingFile(state, variable);
  const saved = readIfThere(file)?.trim() ?? "";
  const given = process.env[variable] || saved;
  const text = given === "off" ? "" : given;
  const value = parse(text);
  if (text !== saved) writePrivate(file, text);
  return value;
}

/** Returns the configuration of the WebSocket listener in a container, or nothing. Saved values do not apply there. */
export function webSocketText(): string {
  const port = parseWebSocketPort(process.env[WEBSOCKET_VARIABLE] ?? "");
  if (port === undefined) return "";
  return `${webSocketConfigText("0.0.0.0", { port, origins: parseOrigins(process.env[WEB_ORIGINS_VARIABLE] ?? "") })}\n`;
}

function parseWebSocketPort(text: string): number | undefined {
  if (text === "") return undefined;
  if (/^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw badRequest(`${WEBSOCKET_VARIABLE} is ${JSON.stringify(text)}`, "set it to a port, such as 8080, or to off");
}

function parseOrigins(text: string): readonly string[] {
  const origins = parseWebOrigins(text);
  if (origins !== undefined) return origins;
  throw badRequest(`${WEB_ORIGINS_VARIABLE} is ${JSON.stringify(text)}`, `set it to ${WEB_ORIGINS_FORM}`);
}
