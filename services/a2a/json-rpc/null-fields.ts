/** In A2A, a field that is `null` is not set. The SDK reads version 1.0 that way, but passes on the nulls of 0.3. */
import { isObject } from "../../../shared/core/contract/json.ts";

/** The protocol's own objects. Any other field, such as `data` or `metadata`, holds the caller's JSON. */
const STRUCTURES = new Set(["message", "parts", "file", "configuration"]);
/** That of a file: in `params`, `message`, `parts`, a part and `file`. */
const MAX_DEPTH = 5;

export function withoutNullFields(params: unknown, depth = MAX_DEPTH): unknown {
  if (depth === 0) return params;
  if (Array.isArray(params)) return params.map((item) => withoutNullFields(item, depth - 1));
  if (!isObject(params)) return params;
  const given = Object.entries(params).filter(([, value]) => value !== null);
  return Object.fromEntries(
    given.map(([name, value]) => [name, STRUCTURES.has(name) ? withoutNullFields(value, depth - 1) : value]),
  );
}
