/**
 * Canonical JSON (RFC 8785) and its digests.
 *
 * Invariant: only JSON values are canonicalised. The library silently drops `undefined` and functions, so those are
 * rejected first, with their path.
 */
import { hash } from "node:crypto";
import canonicalize from "canonicalize";
import { badRequest } from "./errors.ts";

export type Json = null | boolean | number | string | Json[] | { [key: string]: Json };

type NonJson = { readonly path: string; readonly hasHalfCharacter?: true };

const HALF_CHARACTER = "has half of a character (a lone surrogate), as if an emoji was cut in two";

/** Maximum nesting depth, which protects recursive code from stack overflow. */
export const MAX_DEPTH = 128;

/**
 * Returns the path of the first non-JSON value, such as `data.a[1]`, or `undefined` if there is none.
 *
 * This includes lone surrogates (forbidden by RFC 8785) and anything `JSON.stringify` would drop or replace:
 * non-enumerable or symbol keys, extra array properties and `toJSON`. `depth` is the value's own depth in its document.
 */
export function nonJsonPath(value: unknown, path: string, depth = 0): string | undefined {
  return walk(value, path, depth, new Set())?.path;
}

/** Like `nonJsonPath`, but also says what is wrong. `otherwise` describes every problem but half of a character. */
export function nonJsonProblem(
  value: unknown,
  path: string,
  depth = 0,
  otherwise = "is not a JSON value",
): string | undefined {
  const found = walk(value, path, depth, new Set());
  return found && `${found.path} ${found.hasHalfCharacter === true ? HALF_CHARACTER : otherwise}`;
}

/**
 * Checks that a `JSON.parse` result stays within `MAX_DEPTH` and has only finite numbers (`1e999` parses to Infinity).
 * It runs for every delivery, so it must stay cheap. With `maxNumber`, the same pass also finds numbers that may be rounded.
 */
export function isBounded(value: unknown, depth = 0, maxNumber = Number.MAX_VALUE): boolean {
  if (typeof value === "number") return Math.abs(value) <= maxNumber;
  if (typeof value !== "object" || value === null) return true;
  if (depth > MAX_DEPTH) return false;
  if (Array.isArray(value)) {
    for (const item of value) if (!isBounded(item, depth + 1, maxNumber)) return false;
    return true;
  }
  for (const key in value) if (!isBounded((value as Record<string, unknown>)[key], depth + 1, maxNumber)) return false;
  return true;
}

function walk(value: unknown, path: string, depth: number, ancestors: Set<object>): NonJson | undefined {
  if (value === null || typeof value === "boolean") return undefined;
  if (typeof value === "string") return value.isWellFormed() ? undefined : { path, hasHalfCharacter: true };
  if (typeof value === "number") return Number.isFinite(value) ? undefined : { path };
  if (typeof value !== "object" || depth > MAX_DEPTH || ancestors.has(value)) return { path };
  ancestors.add(value);
  const found = Array.isArray(value)
    ? walkArray(value, path, depth, ancestors)
    : walkObject(value, path, depth, ancestors);
  ancestors.delete(value);
  return found;
}

function walkArray(value: unknown[], path: string, depth: number, ancestors: Set<object>): NonJson | undefined {
  if (Object.getPrototypeOf(value) !== Array.prototype) return { path };
  for (let index = 0; index < value.length; index += 1) {
    const found = walk(value[index], `${path}[${index}]`, depth + 1, ancestors);
    if (found !== undefined) return found;
  }
  // The only own keys allowed are the indices and `length`.
  return Reflect.ownKeys(value).length === value.length + 1 ? undefined : { path };
}

function walkObject(value: object, path: string, depth: number, ancestors: Set<object>): NonJson | undefined {
  const proto: unknown = Object.getPrototypeOf(value);
  if (proto !== null && proto !== Object.prototype) return { path };
  const members = Object.entries(value);
  if (Reflect.ownKeys(value).length !== members.length) return { path };
  for (const [key, member] of members) {
    const memberPath = /^[A-Za-z_$][\w$]*$/.test(key) ? `${path}.${key}` : `${path}[${JSON.stringify(key)}]`;
    if (!key.isWellFormed()) return { path: memberPath, hasHalfCharacter: true };
    const found = walk(member, memberPath, depth + 1, ancestors);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Returns the RFC 8785 text of a value. Throws `bad-request` with the path of any non-JSON value. */
export function canonicalJson(value: unknown, name = "value"): string {
  const problem = nonJsonProblem(value, name);
  if (problem !== undefined) throw badRequest(problem);
  const text = canonicalize(value);
  if (text === undefined) throw badRequest(`${name} is not a JSON value`);
  return text;
}

/** `sha256:<lowercase hex>` over bytes or UTF-8 text. */
export function digestOf(bytes: Uint8Array | string): string {
  return `sha256:${hash("sha256", bytes)}`;
}

export function canonicalDigest(value: unknown): string {
  return digestOf(canonicalJson(value));
}

/** The hex part of a digest, as used in artifact subjects and row keys. */
export function digestHex(digest: string): string {
  return digest.slice("sha256:".length);
}
