/** Tool arguments that hold any JSON value. */
import { z } from "zod";
import { badRequest } from "../core/contract/errors.ts";
import { assertExactNumbers } from "../core/contract/exact-json.ts";
import { parseJson } from "../core/contract/json.ts";

const MAY_BE_ROUNDED =
  "it has a number beyond 2^53 - 1, which may have been rounded; write that number as a string, or give the whole argument as JSON text";

/**
 * It is declared as text, because several model APIs reject or empty an object parameter that declares no properties.
 * Models still send objects. The client has then parsed them, so a large number may already have lost its last digits.
 */
export const JsonText = z.preprocess((value, context) => {
  if (typeof value === "string") return value;
  let hasLargeNumber = false;
  const text = JSON.stringify(value, (_, member: unknown) => {
    hasLargeNumber ||= typeof member === "number" && Math.abs(member) > Number.MAX_SAFE_INTEGER;
    return member;
  });
  if (hasLargeNumber) context.addIssue({ code: "custom", message: MAY_BE_ROUNDED });
  return text;
}, z.string());

/** Throws `bad-request` for invalid JSON, with `syntaxHint`, and for a number that cannot be read exactly. */
export function parseJsonText(text: string, name: string, syntaxHint: string): unknown {
  const value = parseJson(text);
  if (value === undefined) throw badRequest(`${name} is not valid JSON`, syntaxHint);
  assertExactNumbers(text, name);
  return value;
}
