/** JSON helpers. Parsing never throws, so untrusted input cannot leak through an error message. */
const utf8 = new TextDecoder("utf-8", { fatal: true });

/** Returns `undefined`, which every row schema rejects, for invalid JSON or UTF-8. The caller validates the result. */
export function parseJson(data: Uint8Array | string): unknown {
  try {
    return JSON.parse(typeof data === "string" ? data : utf8.decode(data));
  } catch {
    return undefined;
  }
}

const encoder = new TextEncoder();

export const encodeJson = (value: unknown): Uint8Array => encoder.encode(JSON.stringify(value));

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** The name of a value's type in the schema of an answer. */
export function fieldType(value: unknown): string {
  if (value === null) return "null";
  if (Array.isArray(value)) return "array";
  return typeof value === "object" ? "record" : typeof value;
}

/** Like `JSON.stringify`, but writes U+FFFD for half of a surrogate pair, which jq and other strict parsers reject. */
export function wellFormedJson(value: unknown, indent?: number): string {
  // `JSON.stringify` escapes a surrogate only if it is unpaired. An escaped backslash is matched too, and left
  // unchanged, so that the text after it is not mistaken for a `\u` escape.
  return JSON.stringify(value, undefined, indent).replace(/\\(?:\\|ud[89a-f][\da-f]{2})/g, (escape) =>
    escape.length === 2 ? escape : "\uFFFD",
  );
}
