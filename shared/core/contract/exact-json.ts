/** Finds the values that writing or reading JSON would silently change. */
import { MAX_DEPTH } from "./canonical.ts";
import { badRequest } from "./errors.ts";
import { inexactNumberOffset } from "./large-numbers.ts";
import { keepStart } from "./shorten.ts";

type Loss = { readonly path: (string | number)[]; readonly problem: string };

const MAX_PATH_LENGTH = 200;

/** Formats a location such as `args.rows.3.id`. */
export function formatPath(root: string, path: readonly PropertyKey[]): string {
  return keepStart([root, ...path.map(String)].join("."), MAX_PATH_LENGTH);
}

/**
 * Describes the first part of a value that `JSON.stringify` would change, with its path. A property that is `undefined`
 * counts as absent, and an instance of the user's own class as its fields.
 */
export function jsonLoss(value: unknown, name: string): string | undefined {
  const loss = value === undefined ? undefined : findLoss(value, 0);
  return loss && `${formatPath(name, loss.path)}: ${loss.problem}`;
}

/** Throws `bad-request` unless the value would arrive unchanged. */
export function assertExactJson(value: unknown, name: string): void {
  const loss = jsonLoss(value, name);
  if (loss !== undefined) throw badRequest(loss, "convert it to a string, finite number, array or plain object");
}

const notJson = (kind: string): Loss => ({ path: [], problem: `${kind} cannot be sent as JSON` });

function findLoss(value: unknown, depth: number): Loss | undefined {
  if (value === null || typeof value === "string" || typeof value === "boolean") return undefined;
  if (typeof value === "number") return Number.isFinite(value) ? undefined : notJson(String(value));
  if (typeof value !== "object") return notJson(typeof value);
  if (depth > MAX_DEPTH) return { path: [], problem: `is circular or nests deeper than ${MAX_DEPTH}` };
  const isArray = Array.isArray(value);
  const tag = Object.prototype.toString.call(value);
  if (!isArray && tag !== "[object Object]") return notJson(tag.slice("[object ".length, -1));
  const members = value as Record<string | number, unknown>;
  if (typeof members["toJSON"] === "function") return notJson("an object with a toJSON method");
  for (const key of isArray ? value.keys() : Object.keys(value)) {
    const member = members[key];
    const loss = member === undefined && !isArray ? undefined : findLoss(member, depth + 1);
    if (loss !== undefined) return { ...loss, path: [key, ...loss.path] };
  }
  return undefined;
}

/** Throws `bad-request` if valid JSON text has a number that is too large to read exactly, such as a 64-bit id. */
export function assertExactNumbers(text: string, name: string): void {
  const offset = inexactNumberOffset(text);
  if (offset === undefined) return;
  throw badRequest(
    `${name} has a number at offset ${offset} that is too large to send exactly`,
    "write it as a string",
  );
}
