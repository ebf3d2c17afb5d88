/**
 * Removes secrets from logs and health reports. `scrub` redacts by field name, and `redactText` by pattern, including
 * inside messages, stack traces and URLs. Neither is enough alone.
 *
 * Invariants
 * 1. `redactText` is safe on serialised JSON: no rule adds or removes a quote or backslash.
 * 2. Every rule runs in linear time.
 * 3. Text is redacted before it is truncated, because a partial token might no longer match.
 */
import { keepStart } from "../../core/contract/shorten.ts";

export const REDACTED = "[redacted]";

/** Field names whose values are redacted. Substrings match, as in `botToken`. */
const SECRET_KEY = /token|seed|bearer|secret|passw|passphrase|authorization|cookie|private_?key/i;

const MAX_TEXT = 4096;
const MAX_DEPTH = 6;
const MAX_ENTRIES = 64;

/** A run of characters that could contain a JWT. */
const DOTTED_RUN = /[\w.-]{5,}/g;
/** A run of characters that could contain an nkey seed. */
const BASE32_RUN = /[A-Z2-7]{52,}/g;
const PUBLIC_NKEY = /^[OAUXNC][A-Z2-7]{55}$/;

type Rule = { readonly pattern: RegExp; readonly replacement: string | ((match: string) => string) };

const RULES: readonly Rule[] = [
  { pattern: DOTTED_RUN, replacement: redactJwt },
  { pattern: BASE32_RUN, replacement: redactSeed },
  // An HTTP credential. The minimum length keeps "bearer credential expired" readable.
  { pattern: /(bearer|basic)(\s{1,4})[\w.~+/=-]{16,}/gi, replacement: `$1$2${REDACTED}` },
  // The password or token in a URL's userinfo.
  { pattern: /:\/\/[^\s/@"\\]{1,4096}@/g, replacement: `://${REDACTED}@` },
  // key=value, as in a query string or an environment listing.
  { pattern: /((?:token|seed|bearer|secret|passw(?:or)?d)=)[^\s"\\&;,]+/gi, replacement: `$1${REDACTED}` },
  // JSON inside a string, at any depth of escaping.
  {
    pattern: /((?:token|seed|bearer|secret|passw(?:or)?d)\w{0,32}\\{0,8}"\s{0,4}:\s{0,4}\\{0,8}")[^"\\]+/gi,
    replacement: `$1${REDACTED}`,
  },
];

export function redactText(text: string): string {
  let safe = text;
  for (const { pattern, replacement } of RULES) {
    // The branches are the same, but TypeScript needs them to choose an overload of `replace`.
    safe = typeof replacement === "string" ? safe.replace(pattern, replacement) : safe.replace(pattern, replacement);
  }
  return safe;
}

/** Redacts, then truncates (invariant 3). */
export function safeText(text: string, max = MAX_TEXT): string {
  const safe = redactText(text);
  return keepStart(safe, max, `… (${safe.length} characters)`);
}

/**
 * Copies a value for logging. Redacts secrets, replaces binary data by its size, limits depth and width, and tolerates
 * cycles and throwing getters.
 */
export function scrub(value: unknown, depth = 0): unknown {
  switch (typeof value) {
    case "string":
      return safeText(value);
    case "number":
    case "boolean":
    case "undefined":
      return value;
    case "bigint":
      return String(value);
    case "object":
      return value === null ? null : scrubObject(value, depth);
    default:
      return `[${typeof value}]`;
  }
}

function scrubObject(value: object, depth: number): unknown {
  if (depth >= MAX_DEPTH) return "[deeper]";
  if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
  if (value instanceof ArrayBuffer) return `[${value.byteLength} bytes]`;
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? "[no date]" : value.toISOString();
  if (Array.isArray(value)) return value.slice(0, MAX_ENTRIES).map((entry) => scrub(entry, depth + 1));
  if (value instanceof Map) return scrubEntries([...value].slice(0, MAX_ENTRIES), depth);
  if (value instanceof Set) return [...value].slice(0, MAX_ENTRIES).map((entry) => scrub(entry, depth + 1));
  const fields = scrubEntries(ownEntries(value), depth);
  if (!(value instanceof Error)) return fields;
  // An Error's main fields are not enumerable.
  return {
    type: value.name,
    message: safeText(value.message),
    ...fields,
    ...(value.stack === undefined ? {} : { stack: safeText(value.stack) }),
    ...(value.cause === undefined ? {} : { cause: scrub(value.cause, depth + 1) }),
  };
}

function ownEntries(value: object): [string, unknown][] {
  return Object.keys(value)
    .slice(0, MAX_ENTRIES)
    .map((key) => {
      try {
        return [key, Reflect.get(value, key)];
      } catch {
        return [key, "[unreadable]"];
      }
    });
}

function scrubEntries(entries: readonly (readonly [unknown, unknown])[], depth: number): Record<string, unknown> {
  const scrubbed: Record<string, unknown> = {};
  for (const [rawKey, entry] of entries) {
    const key = safeText(String(rawKey), 128);
    // Booleans and empty values reveal nothing, and `secret: false` is useful to see.
    const isHarmless = entry === undefined || entry === null || typeof entry === "boolean";
    scrubbed[key] = SECRET_KEY.test(key) && !isHarmless ? REDACTED : scrub(entry, depth + 1);
  }
  return scrubbed;
}

/** Finds a seed even if it is truncated or inside a word. Public keys stay, although 2% of them contain a match. */
function redactSeed(run: string): string {
  return PUBLIC_NKEY.test(run) ? run : run.replace(/S[OAUXNC][A-Z2-7]{50,}/, REDACTED);
}

/** A JWT is two or three base64url parts that begin with `eyJ` (`{"` in base64url). */
function redactJwt(run: string): string {
  const at = run.indexOf("eyJ");
  if (at < 0) return run;
  const parts = run.slice(at).split(".");
  // Two parts may be a truncated token. The length check excludes names such as `keyJson.parse`.
  const isTruncated = parts.length === 2 && (parts[0]?.length ?? 0) >= 12;
  return parts.length >= 3 || isTruncated ? `${run.slice(0, at)}${REDACTED}` : run;
}
