/**
 * Tells a programmer that JavaScript may have rounded a number before the SDK got it. The SDK sends the number as it is,
 * because it cannot tell a rounded id from a large quantity.
 */
import { emitWarning } from "../../../core/process-warning.ts";
import type { Part } from "../../contract/parts.ts";

/** From here on, JSON writes a number with an exponent, so no reader takes it for an exact integer. */
const FIRST_WITH_EXPONENT = 1e21;

let hasWarned = false;

/** Prints a process warning for the first data part that has such an integer. The parts must be valid. */
export function warnOfLargeIntegers(parts: readonly Part[]): void {
  if (hasWarned || !parts.some((part) => part.kind === "data" && hasLargeInteger(part.data))) return;
  hasWarned = true;
  emitWarning("A data part has an integer beyond 2^53 - 1, whose last digits JavaScript may have rounded", {
    code: "COTAL_LARGE_INTEGER",
    detail: "Send an id or another exact value of that size as a string.",
  });
}

function hasLargeInteger(value: unknown): boolean {
  if (typeof value === "number")
    return Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < FIRST_WITH_EXPONENT;
  return typeof value === "object" && value !== null && Object.values(value).some(hasLargeInteger);
}
