/** The settings that all services share. */
import { type SettingValues, type Settings, defineConfig, setting } from "./process/config.ts";
import { COMMON_SETTINGS, SPACE_SETTINGS, line, oneOf, wholeNumber } from "./process/settings.ts";
import { DAEMONS, type DaemonName, daemonVariable } from "../identity/keys/daemons.ts";

export type RequestLimits = { readonly concurrency: number; readonly perCaller: number };

const FLOOD_RESPONSES = ["disconnect", "report", "off"] as const;
export type FloodLimits = { readonly requestRate: number; readonly floodResponse: (typeof FLOOD_RESPONSES)[number] };
export const DEFAULT_FLOOD_LIMITS: FloodLimits = { requestRate: 1000, floodResponse: "disconnect" };

/** `mode` is present if the service includes the `BROKER_MODE` setting. */
export type DaemonValues = SettingValues<ReturnType<typeof spaceDaemonSettings>> & {
  readonly mode?: "accounts" | "open";
};

/** Defines a service's configuration: the shared settings, followed by its own. */
export function defineDaemonConfig<const Own extends Settings>(name: DaemonName, defaults: RequestLimits, own: Own) {
  return defineConfig(daemonVariable(name, ""), { ...spaceDaemonSettings(name, defaults), ...own });
}

function spaceDaemonSettings(name: DaemonName, { concurrency, perCaller }: RequestLimits) {
  const limit = (suffix: string, value: number, per: string) =>
    setting({
      env: daemonVariable(name, suffix),
      schema: wholeNumber(1, 10_000),
      default: value,
      doc: `Maximum concurrent requests per ${per}. Further requests fail with \`resource-exhausted\`.`,
      example: String(value),
    });
  return {
    ...COMMON_SETTINGS,
    ...SPACE_SETTINGS,
    keys: setting({
      env: daemonVariable(name, "KEYS"),
      schema: line,
      default: `/var/lib/cotal/spaces/{space}/${name}`,
      doc: `The ${DAEMONS[name].title}'s key folder; \`{space}\` is replaced by the space's name. Open spaces have no keys.`,
      example: "/run/secrets/{space}",
    }),
    pingMs: setting({
      env: "COTAL_BROKER_PING_MS",
      schema: wholeNumber(100, 600_000).optional(),
      doc: "Interval of the pings that detect a lost connection to the broker, which takes three intervals: by default 5000, or 2000 with several servers. A value above 2000 also slows the heartbeats by which a frozen daemon is noticed. The launcher sets 60000, because a local broker's exit is noticed at once.",
      example: "10000",
    }),
    concurrency: limit("CONCURRENCY", concurrency, name === "a2a" ? "publication" : "space"),
    perCaller: limit("PER_CALLER", perCaller, "caller"),
    requestRate: setting({
      env: daemonVariable(name, "REQUEST_RATE"),
      schema: wholeNumber(10, 1_000_000),
      default: DEFAULT_FLOOD_LIMITS.requestRate,
      doc: "Per-caller limit in requests per second, applied only while others use the service. A faster caller is slowed down. A large or expensive request counts as several.",
      example: "5000",
    }),
    floodResponse: setting({
      env: "COTAL_FLOOD_RESPONSE",
      schema: oneOf(FLOOD_RESPONSES),
      default: DEFAULT_FLOOD_LIMITS.floodResponse,
      doc: "What happens to a client that breaks a flood limit. `report` logs and counts it without disconnecting it. `off` disables detection and the request rate limit.",
      example: "report",
    }),
  };
}
