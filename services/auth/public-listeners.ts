/**
 * Parses and validates the settings of each space's public token exchange.
 *
 * Invariants
 * 1. It is off by default, and requires TLS unless the settings state that a proxy terminates it (§10).
 * 2. A listener serves exactly one space (§10).
 */
import { isIP } from "node:net";
import { z } from "zod";
import { list } from "../../shared/daemon/process/settings.ts";
import { EVERY_SPACE } from "../../shared/daemon/spaces.ts";
import { badRequest } from "../../shared/core/contract/errors.ts";
import { SPACE_TOKEN } from "../../shared/core/contract/grammar.ts";
import { WEB_ORIGINS_FORM, parseWebOrigins } from "../../shared/identity/contract/web-origins.ts";
import type { TlsFiles } from "../../shared/daemon/http/tls.ts";
import { TLS_SETTING } from "./edge/tls-settings.ts";
import { ADDED_SPACES, withAddedSpaces } from "../../shared/identity/keys/added-spaces.ts";

/** `port`, `loopback` and `secretFile` configure the loopback exchange. */
export const LISTENER_SETTING = {
  port: "COTAL_AUTH_LOOPBACK_PORT",
  loopback: "COTAL_AUTH_LOOPBACK",
  secretFile: "COTAL_AUTH_LOOPBACK_SECRET_FILE",
  public: "COTAL_AUTH_PUBLIC",
} as const;

export type PublicListener = {
  readonly host: string;
  readonly port: number;
  readonly tls?: TlsFiles;
  readonly proxies: readonly string[];
  readonly origins?: readonly string[] | undefined;
};

export type PublicEntry = { readonly space?: string; readonly host: string; readonly port: number };

/** Parses `main=0.0.0.0:8443,lab=[::]:8444`, or a single address. */
export const publicEntries: z.ZodType<readonly PublicEntry[]> = list.transform((texts, context) =>
  texts.map((text) => {
    const entry = parseEntry(text);
    if (entry !== undefined) return entry;
    context.addIssue({ code: "custom", message: "expected space=address:port, with an IP address" });
    return z.NEVER;
  }),
);

function parseEntry(text: string): PublicEntry | undefined {
  const [, space, v6, v4, digits] = /^(?:([^=]+)=)?(?:\[([0-9a-f:.]+)\]|([0-9.]+)):(\d{1,5})$/i.exec(text) ?? [];
  const host = v6 ?? v4 ?? "";
  const port = Number(digits);
  const isValid = isIP(host) === (v6 === undefined ? 4 : 6) && port <= 65_535;
  if (!isValid || (space !== undefined && !SPACE_TOKEN.test(space))) return undefined;
  return { host, port, ...(space === undefined ? {} : { space }) };
}

export const networks: z.ZodType<readonly string[]> = list.refine((texts) => texts.every(isNetwork), {
  error: "expected IP addresses or networks such as 10.0.0.0/8",
});

export const webOrigins: z.ZodType<readonly string[]> = list.transform((texts, context) => {
  const origins = parseWebOrigins(texts.join(","));
  if (origins !== undefined) return origins;
  context.addIssue({ code: "custom", message: `expected ${WEB_ORIGINS_FORM}` });
  return z.NEVER;
});

function isNetwork(text: string): boolean {
  const [address = "", bits, extra] = text.split("/");
  const version = isIP(address);
  if (version === 0 || extra !== undefined) return false;
  const maxBits = version === 4 ? 32 : 128;
  // Reject /0, which would trust every client as a proxy.
  return bits === undefined || (/^\d{1,3}$/.test(bits) && Number(bits) >= 1 && Number(bits) <= maxBits);
}

export type PublicSettings = {
  readonly spaces: readonly string[];
  readonly keys: string;
  readonly public: readonly PublicEntry[] | undefined;
  readonly publicTlsCert: string | undefined;
  readonly publicTlsKey: string | undefined;
  readonly publicPlain: boolean;
  readonly publicProxies: readonly string[] | undefined;
  readonly webOrigins?: readonly string[] | undefined;
};

/** Throws `bad-request` if the settings conflict. */
export function publicListeners(settings: PublicSettings): (space: string) => PublicListener | undefined {
  const { public: entries = [], publicProxies: proxies = [] } = settings;
  if (entries.length === 0) return () => undefined;
  const files = tlsFiles(settings);
  const listeners = listenersBySpace(LISTENER_SETTING.public, settings, entries);
  return (space) => {
    const listener = listeners.get(space);
    if (listener === undefined) return undefined;
    const expand = (pattern: string): string => pattern.replaceAll("{space}", space);
    const tls = files === undefined ? {} : { tls: { cert: expand(files.cert), key: expand(files.key) } };
    return { ...listener, ...tls, proxies, origins: settings.webOrigins };
  };
}

/** Throws `bad-request` if a space has two listeners, or if a listener matches no served space. */
export function listenersBySpace(
  setting: string,
  { spaces, keys }: Pick<PublicSettings, "spaces" | "keys">,
  entries: readonly PublicEntry[],
): ReadonlyMap<string, Pick<PublicListener, "host" | "port">> {
  const listeners = new Map<string, Pick<PublicListener, "host" | "port">>();
  const invalid = (why: string, next: string): Error => invalidSetting(why, next, setting);
  for (const { host, port, space = onlySpace(spaces, invalid) } of entries) {
    if (!withAddedSpaces("auth", keys, spaces).includes(space) && !spaces.includes(EVERY_SPACE)) {
      throw invalid(`it names ${space}, which is not served here`, "add it to COTAL_SPACES");
    }
    if (listeners.has(space)) throw invalid(`it names ${space} twice`, "give each space one listener");
    listeners.set(space, { host, port });
  }
  return listeners;
}

/** Added spaces do not count, so that adding one never invalidates the settings of the first. */
function onlySpace(spaces: readonly string[], invalid: (why: string, next: string) => Error): string {
  const [only, second] = spaces.filter((space) => space !== ADDED_SPACES);
  if (only !== undefined && second === undefined && only !== EVERY_SPACE) return only;
  throw invalid("an address has no space name, and several spaces may be served", "write it as space=address:port");
}

function tlsFiles({ publicTlsCert: cert, publicTlsKey: key, publicPlain }: PublicSettings) {
  if (publicPlain && cert === undefined && key === undefined) return undefined;
  if (!publicPlain && cert !== undefined && key !== undefined) return { cert, key };
  throw invalidSetting(
    publicPlain
      ? "both plain HTTP and a certificate are configured"
      : "a public exchange needs a certificate and its key",
    `set ${TLS_SETTING.cert} and ${TLS_SETTING.key}; or, behind a proxy that terminates TLS, set only COTAL_AUTH_PUBLIC_PLAIN=true`,
  );
}

function invalidSetting(why: string, next: string, setting: string = LISTENER_SETTING.public): Error {
  return badRequest(`${setting} is invalid: ${why}`, next);
}
