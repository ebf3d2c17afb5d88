/**
 * Converts values to and from JSON. An array may contain the same array many times, so a small value can have a huge
 * text. Every traversal of a program's value therefore counts against the run's limits.
 */
import type { Json } from "../../protocol/base/canonical.ts";
import { LIMITS } from "../limits.ts";
import { Halt, SIZE } from "./meter.ts";
import { type Context, Fn, type Value, type ValueRecord, defineField, fault, isOwned, isPrimitive } from "./values.ts";

/**
 * Returns a frozen JSON copy of a value, and freezes the parts of the original that the current branch created.
 * Freezing other parts would be visible to concurrent branches. Throws L3041 or L3042 with the path of anything that is
 * not JSON. That path starts with `name`.
 */
export function toJson(value: Value, name: string, context: Context): Json {
  return copyAsJson(value, [name], context);
}

function copyAsJson(value: Value, path: (string | number)[], context: Context): Json {
  if (typeof value === "string") {
    context.meter.read(value.length);
    if (value.isWellFormed()) return value;
    throw fault("L3041", `${path.join(".")} is not valid Unicode`);
  }
  if (value === null || typeof value === "boolean") return value;
  // Adding 0 turns -0 into 0, which is what a replay would read from the journal.
  if (typeof value === "number" && Number.isFinite(value)) return value + 0;
  if (isPrimitive(value)) throw fault("L3041", `${path.join(".")} is ${value}, which is not JSON`);
  if (value instanceof Fn) throw fault("L3042", `${path.join(".")} is a function, which is not JSON`);
  if (path.length > LIMITS.valueDepth) throw tooDeep(String(path[0]));
  const copyMember = (member: Value, key: string | number): Json => {
    context.meter.allocate(typeof key === "number" ? SIZE.element : SIZE.field);
    // Throws if the field name is not valid Unicode.
    if (typeof key === "string") copyAsJson(key, path, context);
    path.push(key);
    const copy = copyAsJson(member, path, context);
    path.pop();
    return copy;
  };
  context.meter.spend(1);
  context.meter.allocate(SIZE.object);
  const copy = Array.isArray(value) ? value.map(copyMember) : mapFields(value, copyMember);
  if (isOwned(value, context)) Object.freeze(value);
  Object.freeze(copy);
  return copy;
}

export function mapFields<T, R>(record: Record<string, T>, map: (value: T, key: string) => R): Record<string, R> {
  const result: Record<string, R> = {};
  for (const key of Object.keys(record)) defineField(result, key, map(record[key] as T, key));
  return result;
}

export const tooDeep = (name: string): Error =>
  fault("L3041", `${name} contains itself or has more than ${LIMITS.valueDepth} levels`);

/** Returns a lower bound for the length of a value's JSON text. */
export function measure(value: Value, context: Context, depth = 0): number {
  context.meter.read(SIZE.field);
  if (isPrimitive(value)) return typeof value === "string" ? value.length + 2 : 1;
  if (value instanceof Fn) throw fault("L3042");
  if (depth > LIMITS.valueDepth) throw tooDeep("the value");
  context.meter.read(SIZE.object * 2);
  let length = 1;
  if (Array.isArray(value)) for (const item of value) length += measure(item, context, depth + 1) + 1;
  else for (const key of Object.keys(value)) length += key.length + measure(value[key], context, depth + 1) + 4;
  return length;
}

/** Returns `write(value)`, after checking that the text will fit in a string. */
export function serialize(value: Value, context: Context, write: (value: Value) => string = JSON.stringify): string {
  const minimum = measure(value, context);
  // Above the limit, `allocateString` throws before the text is built.
  if (minimum > LIMITS.stringLength) context.meter.allocateString(minimum);
  const text = write(value);
  context.meter.allocateString(text.length);
  return text;
}

/** A number that `measure` counts as one character can take this many bytes. */
const MAX_EXPANSION = 25;

/** Stops the run if a value is too large for the journal. Returns its approximate length. */
export function assertRecordable(value: Json, name: string, context: Context): number {
  const minimum = measure(value, context);
  if (minimum * MAX_EXPANSION <= LIMITS.valueBytes) return minimum;
  if (minimum <= LIMITS.valueBytes && Buffer.byteLength(JSON.stringify(value)) <= LIMITS.valueBytes) return minimum;
  throw new Halt("L5006", `${name} is larger than ${LIMITS.valueBytes / 1024} KiB`);
}

/** Returns the RFC 8785 text of a value that has been measured. Unlike `canonicalJson`, it does not validate again. */
export function canonical(value: Value): string {
  if (isPrimitive(value)) return JSON.stringify(value ?? null);
  if (Array.isArray(value)) return `[${value.map(canonical).join(",")}]`;
  return canonicalFields(value as ValueRecord, Object.keys(value).sort());
}

/** Like `canonical`, for the given fields of a record. Undefined fields are omitted. */
export function canonicalFields(record: ValueRecord, sortedKeys: readonly string[]): string {
  let text = "";
  for (const key of sortedKeys) {
    if (record[key] !== undefined) text += `${text && ","}${JSON.stringify(key)}:${canonical(record[key])}`;
  }
  return `{${text}}`;
}
