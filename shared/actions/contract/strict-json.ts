/**
 * Parses a submission as I-JSON (RFC 7493). `JSON.parse` alone accepts duplicate names, lone surrogates and numbers that
 * it cannot represent, so two different texts could share a fingerprint.
 *
 * Invariants
 * 1. Size, nesting and item count are checked on the bytes, before any value is built.
 * 2. Errors never quote the input.
 */
import { MAX_DEPTH } from "../../core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome, badRequest } from "../../core/contract/errors.ts";
import { parseJson } from "../../core/contract/json.ts";
import type { AdmissionCeiling } from "../../endpoints/contract/schema/documents.ts";

const [QUOTE, BACKSLASH, COLON, COMMA, OPEN_OBJECT, CLOSE_OBJECT, OPEN_ARRAY, CLOSE_ARRAY] = Buffer.from('"\\:,{}[]');
const SPACE = 0x20;

/** Throws `resource-exhausted` if the ceiling is exceeded, and `bad-request` if the bytes are not I-JSON. */
export function parseStrictJson(bytes: Uint8Array, ceiling: AdmissionCeiling): unknown {
  assertWithin(bytes.length, ceiling.maxBytes, "bytes");
  const { depth, items, names } = measure(bytes);
  assertWithin(depth, Math.min(ceiling.maxDepth, MAX_DEPTH), "levels of nesting");
  assertWithin(items, ceiling.maxItems, "items");
  const value = parseJson(bytes);
  if (value === undefined) throw badRequest("the submission is not UTF-8 JSON");
  if (countNames(value) !== names) throw badRequest("the submission has an object with a duplicate name");
  return value;
}

/** Unlike other errors with its code, it does not pass with time. */
export class SubmissionTooLarge extends CotalError {
  constructor(message: string) {
    super(ErrorCode.ResourceExhausted, message, { outcome: Outcome.NotExecuted });
  }
}

export function assertWithin(found: number, limit: number, unit: string): void {
  if (found <= limit) return;
  throw new SubmissionTooLarge(`the submission has ${found} ${unit}, over the limit of ${limit}`);
}

/** `items` counts array elements and object members. `names` counts only the members. */
function measure(bytes: Uint8Array): { depth: number; items: number; names: number } {
  const found = { depth: 0, items: 0, names: 0 };
  let level = 0;
  let isFirstItem = false;
  for (let index = 0; index < bytes.length; index += 1) {
    const byte = bytes[index] ?? 0;
    if (byte <= SPACE) continue;
    if (byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) level -= 1;
    else if (isFirstItem || byte === COMMA) found.items += 1;
    isFirstItem = byte === OPEN_OBJECT || byte === OPEN_ARRAY;
    if (isFirstItem) found.depth = Math.max(found.depth, (level += 1));
    else if (byte === COLON) found.names += 1;
    else if (byte === QUOTE) index = endOfString(bytes, index + 1);
  }
  return found;
}

function endOfString(bytes: Uint8Array, start: number): number {
  let index = start;
  while (index < bytes.length && bytes[index] !== QUOTE) index += bytes[index] === BACKSLASH ? 2 : 1;
  return index;
}

/** Counts object members, and checks each string and number. */
function countNames(value: unknown): number {
  if (typeof value === "string" && !value.isWellFormed()) throw badRequest("the submission has a lone surrogate");
  if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER) {
    throw badRequest("the submission has a number beyond 2^53 - 1", "send large numbers as strings");
  }
  if (typeof value !== "object" || value === null) return 0;
  let names = 0;
  if (Array.isArray(value)) for (const item of value) names += countNames(item);
  else for (const name in value) names += 1 + countNames(name) + countNames((value as Record<string, unknown>)[name]);
  return names;
}
