/** Limits the nesting of the JSON values that endpoints store. */
import { MAX_DEPTH, nonJsonPath } from "../../core/contract/canonical.ts";
import { badRequest } from "../../core/contract/errors.ts";

/** Lower than the limit for a message, so that a stored value still fits inside a reply that lists it. */
const MAX_STORED_DEPTH = 64;

export function isStorable(value: unknown): boolean {
  // Start counting at a depth that leaves only `MAX_STORED_DEPTH` levels.
  return nonJsonPath(value, "value", MAX_DEPTH - MAX_STORED_DEPTH) === undefined;
}

/** Rejects a value that could be stored but not returned, and would so break every listing that includes it. */
export function assertStorable(value: unknown): void {
  if (!isStorable(value)) throw badRequest(`the value must be valid JSON, nested at most ${MAX_STORED_DEPTH} deep`);
}
