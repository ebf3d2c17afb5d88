/**
 * Schemas for settings, and the settings that every daemon has.
 *
 * Each schema accepts a variable's text or a typed value. Its error never includes the input, which could be a
 * misplaced secret.
 */
import { z } from "zod";
import { MAX_DRAIN_MS } from "./drain.ts";
import { type Setting, type SettingValues, setting } from "./config.ts";
import { LOG_LEVELS } from "./log.ts";
import { STRICT_VARIABLE } from "../../core/strict.ts";
import { LIFETIME_LIMIT } from "../../core/keys/lifetimes.ts";

/** Builds a schema from a function that returns `undefined` for invalid input. */
function schemaFrom<T>(expected: string, read: (value: unknown) => T | undefined): z.ZodType<T> {
  return z.unknown().transform((value, context): T => {
    const parsed = read(value);
    if (parsed !== undefined) return parsed;
    context.addIssue({ code: "custom", message: `expected ${expected}` });
    return z.NEVER;
  });
}

/** Both bounds are inclusive. */
export function wholeNumber(min: number, max: number): z.ZodType<number> {
  return schemaFrom(`a whole number from ${min} to ${max}`, (value) => {
    const n = typeof value === "string" && /^-?\d{1,15}$/.test(value) ? Number(value) : value;
    return typeof n === "number" && Number.isSafeInteger(n) && n >= min && n <= max ? n : undefined;
  });
}

/** 0 picks a free port. */
export const listenPort = wholeNumber(0, 65_535);

/** Accepts only `true` and `false`. */
export const onOff: z.ZodType<boolean> = schemaFrom("true or false", (value) => {
  if (typeof value === "boolean") return value;
  return value === "true" ? true : value === "false" ? false : undefined;
});

/** One line of text that is not blank. */
export const line: z.ZodType<string> = schemaFrom("one line of text", (value) =>
  typeof value === "string" && value.trim() !== "" && !/[\u0000-\u001f\u007f]/.test(value) ? value : undefined,
);

export function oneOf<const T extends string>(values: readonly T[]): z.ZodType<T> {
  return schemaFrom(`one of ${values.join(", ")}`, (value) => values.find((known) => known === value));
}

/** A comma-separated list. Entries are trimmed and must not be empty. */
export const list: z.ZodType<readonly string[]> = schemaFrom("entries separated by commas", (value) => {
  const entries: unknown = typeof value === "string" ? value.split(",").map((entry) => entry.trim()) : value;
  if (!Array.isArray(entries) || entries.length === 0) return undefined;
  const texts = entries.filter((entry): entry is string => typeof entry === "string" && entry !== "");
  return texts.length === entries.length ? texts : undefined;
});

/** A URL with one of these schemes. It is not normalised. */
export function urlOf(...schemes: readonly [string, ...string[]]): z.ZodType<string> {
  return schemaFrom(`a URL that begins with ${schemes.map((scheme) => `${scheme}://`).join(" or ")}`, (value) => {
    if (typeof value !== "string" || !URL.canParse(value)) return undefined;
    return schemes.includes(new URL(value).protocol.slice(0, -1)) ? value : undefined;
  });
}

const BROKER_SCHEMES: ReadonlySet<string> = new Set(["nats:", "tls:", "ws:", "wss:"]);

/** Addresses of a broker: `host:port`, `nats://…`, `tls://…`, `ws://…` or `wss://…`, separated by commas. */
export const brokerAddresses: z.ZodType<readonly string[]> = schemaFrom(
  "addresses such as nats://host:4222, separated by commas",
  (value) => {
    const addresses = list.safeParse(value).data;
    return addresses?.every(isBrokerAddress) === true ? addresses : undefined;
  },
);

function isBrokerAddress(text: string): boolean {
  const url = text.includes("://") ? text : `nats://${text}`;
  if (!URL.canParse(url)) return false;
  const { protocol, hostname } = new URL(url);
  return BROKER_SCHEMES.has(protocol) && hostname !== "";
}

/** The settings that `runDaemon` requires. */
export const COMMON_SETTINGS = {
  logLevel: setting({
    env: "COTAL_LOG_LEVEL",
    schema: oneOf(LOG_LEVELS),
    default: "info",
    doc: "Minimum log level.",
    example: "debug",
  }),
  healthHost: setting({
    env: "COTAL_HEALTH_HOST",
    schema: line,
    default: "127.0.0.1",
    doc: "Listen address for /livez, /readyz and /metrics. Use 0.0.0.0 in a container.",
    example: "0.0.0.0",
  }),
  healthPort: setting({
    env: "COTAL_HEALTH_PORT",
    schema: listenPort,
    default: 0,
    doc: "Port for /livez, /readyz and /metrics. 0 picks a free port and logs it.",
    example: "9464",
  }),
  drainMs: setting({
    env: "COTAL_DRAIN_MS",
    schema: wholeNumber(100, MAX_DRAIN_MS),
    default: 10_000,
    doc: "Maximum milliseconds from SIGTERM or SIGINT to exit, even if work is unfinished.",
    example: "10000",
  }),
  parentIpc: setting({
    env: "COTAL_PARENT_IPC",
    schema: onOff,
    default: false,
    doc: "Exit when the parent process closes the IPC channel. Set by the launcher.",
    example: "true",
  }),
  parentHold: setting({
    env: "COTAL_PARENT_HOLD",
    schema: onOff,
    default: false,
    doc: "Load, but do not start until the parent process sends a message over the IPC channel. Set by the launcher.",
    example: "true",
  }),
} satisfies Record<string, Setting<unknown>>;

export const STRICT = setting({
  env: STRICT_VARIABLE,
  schema: onOff,
  default: false,
  doc: "Enforces the rules of the specification that cost availability, speed or convenience. See [strict mode](protocol.md#strict-mode).",
  example: "true",
});

/** For daemons that also support open spaces. */
export const BROKER_MODE = setting({
  env: "COTAL_BROKER",
  schema: oneOf(["accounts", "open"]),
  default: "accounts",
  doc: "How the broker authenticates clients: `accounts` if it uses the NATS accounts that Cotal created, or `open` if it has no authentication.",
  example: "open",
});

/** For daemons that serve spaces. */
export const SPACE_SETTINGS = {
  servers: setting({
    env: "COTAL_SERVERS",
    schema: brokerAddresses,
    default: ["nats://127.0.0.1:4222"],
    doc: "Comma-separated broker addresses.",
    example: "nats://broker-1:4222,nats://broker-2:4222",
  }),
  spaces: setting({
    env: "COTAL_SPACES",
    schema: list,
    default: ["main"],
    doc: "Comma-separated spaces to serve. `*` serves every space that has keys, including those added later. `+` serves those that `deploy/add-space` adds.",
    example: "main,lab",
  }),
  // Validated and documented here. `limitLifetime` applies it.
  maxCredentialSeconds: setting({
    env: LIFETIME_LIMIT.variable,
    schema: wholeNumber(LIFETIME_LIMIT.min, LIFETIME_LIMIT.max).optional(),
    doc: "Maximum lifetime in seconds of credentials that are renewed automatically. Give every process the same value.",
    example: "3600",
  }),
} satisfies Record<string, Setting<unknown>>;

export type CommonValues = SettingValues<typeof COMMON_SETTINGS>;
