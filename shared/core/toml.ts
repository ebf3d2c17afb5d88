/** Reads other programs' TOML files. */
import { parse } from "smol-toml";
import { isObject } from "./contract/json.ts";
import { unlessFailing } from "./files.ts";

/** Returns an empty table if the text is not TOML. The program that owns the file reports the syntax error. */
export const parseToml = (text: string): Record<string, unknown> =>
  unlessFailing(() => parse(text, { integersAsBigInt: "asNeeded" })) ?? {};

/** Lists the keys and strings in a parsed value, at any depth. */
export function keysAndStrings(value: unknown): string[] {
  if (typeof value === "string") return [value];
  if (Array.isArray(value)) return value.flatMap(keysAndStrings);
  return isObject(value) ? Object.entries(value).flatMap(([key, inner]) => [key, ...keysAndStrings(inner)]) : [];
}
