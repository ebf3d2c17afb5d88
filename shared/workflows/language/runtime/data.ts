/**
 * Converts values to and from JSON. An array may contain the same array many times, so a small value can have a huge
 * text. Every traversal of a program's value therefore counts against the run's limits.
 */
import type { Json } from "../../../core/contract/canonical.ts";
import { LIMITS } from "../limits.ts";
import { Halt, SIZE } from "./meter.ts";
import {
  type Context,
  Fn,
  Instance,
  type Primitive,
  type Value,
  type ValueRecord,
  defineField,
  describe,
  errorTypeOf,
  fault,
  fieldOrMethod,
  getters,
  isExtended,
  isOwned,
  isPrimitive,
  own,
  readField,
  tooDeep,
} from "./values.ts";
import { type Work, awaited } from "./work.ts";

/**
 * Returns a frozen JSON copy of a value. A date becomes its ISO text, and an error a record with its name and message.
 * Throws L3041 or L3042 with the path of anything else that is not JSON. That path starts with `name`.
 *
 * Unless the run is extended, this also freezes the parts of the original that the current branch created. Freezing
 * other parts would be visible to concurrent branches.
 */
export function toJson(value: Value, name: string, context: Context): Work<Json> {
  return copyAsJson(value, [name], context, Object.freeze);
}

/** Like `toJson`, for a copy that the program receives. See `delivered`. */
export function toResult(value: Value, name: string, context: Context): Work<Json> {
  return copyAsJson(value, [name], context, (copy) => delivered(copy, context));
}

/** Gives a new array or record to the program. The current branch may change it if the run is extended. */
export function delivered<T extends object>(value: T, context: Context): T {
  return isExtended(context) ? own(value, context) : Object.freeze(value);
}

const CONVERSIONS = {
  Set: "`[...set]`",
  Map: "`Object.fromEntries(map)`",
  Iterator: "`[...iterator]`",
  RegExp: "`String(pattern)`",
  URLSearchParams: "`String(params)`",
};

function instanceAsJson(value: Instance, path: string): string {
  if (value.kind === "URL") return String(value.toPrimitive?.("string"));
  if (value.kind !== "Date") {
    throw fault("L3041", `${path} is ${describe(value)}, which is not JSON; use ${CONVERSIONS[value.kind]}`);
  }
  const time = Number(value.toPrimitive?.("number"));
  if (Number.isNaN(time)) throw fault("L3041", `${path} is an invalid Date, which is not JSON`);
  return new Date(time).toISOString();
}

/** Adds the fields of a program's own error that are not enumerable. A step's error has none. */
export function withErrorFields(record: ValueRecord): ValueRecord {
  const name = errorTypeOf(record);
  if (name === undefined || Object.prototype.propertyIsEnumerable.call(record, "message")) return record;
  const { message = "", cause, errors } = record;
  return { name, message, ...(cause !== undefined && { cause }), ...(errors !== undefined && { errors }), ...record };
}

function assertFieldName(key: string, path: (string | number)[], context: Context): void {
  context.meter.read(key.length);
  if (key === "__proto__" && context.standard) throw fault("L3041", `${path.join(".")} has a field named __proto__`);
  // Repairing a name could merge two fields.
  if (key.isWellFormed()) return;
  throw fault("L3041", `${path.join(".")} ${context.legacy ? "" : "has a field name that "}is not valid Unicode`);
}

function primitiveAsJson(value: Primitive, path: (string | number)[], context: Context): Json {
  if (typeof value === "string") {
    context.meter.flatten(value);
    context.meter.read(value.length);
    if (value.isWellFormed()) return value;
    // An older run may have caught this error. A recorded result was valid when it was stored, so it is damaged.
    if (context.legacy || path[0] === "result") throw fault("L3041", `${path.join(".")} is not valid Unicode`);
    // Slicing text can cut a character in half. As in any UTF-8 output of JavaScript, that half becomes U+FFFD.
    context.meter.allocateString(value.length);
    return value.toWellFormed();
  }
  if (value === null || typeof value === "boolean") return value;
  // Adding 0 turns -0 into 0, which is what a replay would read from the journal.
  if (typeof value === "number" && Number.isFinite(value)) return value + 0;
  throw fault("L3041", `${path.join(".")} is ${value}, which is not JSON`);
}

function* copyAsJson(
  value: Value,
  path: (string | number)[],
  context: Context,
  finish: (copy: object) => void,
): Work<Json> {
  if (isPrimitive(value)) return primitiveAsJson(value, path, context);
  if (value instanceof Fn) throw fault("L3042", `${path.join(".")} is a function, which is not JSON`);
  if (path.length > LIMITS.valueDepth) throw tooDeep(String(path[0]), fault);
  context.meter.spend(1);
  context.meter.allocate(SIZE.object);
  if (value instanceof Instance) return instanceAsJson(value, path.join("."));
  if (!Array.isArray(value) && !Object.hasOwn(value, "toJSON") && fieldOrMethod(value, "toJSON")) {
    throw fault("L3041", `${path.join(".")} has a toJSON method; call it, and pass its result`);
  }
  const source = Array.isArray(value) ? value : withErrorFields(value);
  const copy: Json[] | Record<string, Json> = Array.isArray(source) ? [] : {};
  for (const key of Array.isArray(source) ? source.keys() : Object.keys(source)) {
    context.meter.allocate(typeof key === "number" ? SIZE.element : SIZE.field);
    if (typeof key === "string") assertFieldName(key, path, context);
    const fields = source as ValueRecord;
    const member = getters.has(source) ? yield* awaited(readField(fields, String(key), context)) : fields[key];
    path.push(key);
    const json = isPrimitive(member)
      ? primitiveAsJson(member, path, context)
      : yield* copyAsJson(member, path, context, finish);
    path.pop();
    if (Array.isArray(copy)) copy.push(json);
    else defineField(copy, String(key), json);
    yield;
  }
  if (!isExtended(context) && isOwned(value, context)) Object.freeze(value);
  finish(copy);
  return copy;
}

export function mapFields<T, R>(record: Record<string, T>, map: (value: T, key: string) => R): Record<string, R> {
  const result: Record<string, R> = {};
  for (const key of Object.keys(record)) defineField(result, key, map(record[key] as T, key));
  return result;
}

/** Returns a lower bound for the length of a value's JSON text. */
export function* measure(value: Value, context: Context, depth = 0): Work<number> {
  yield;
  context.meter.read(SIZE.field);
  if (typeof value === "string") context.meter.flatten(value);
  if (isPrimitive(value)) return typeof value === "string" ? value.length + 2 : 1;
  if (value instanceof Fn) throw fault("L3042");
  if (value instanceof Instance) throw fault("L3041", `${describe(value)} is not JSON`);
  if (depth > LIMITS.valueDepth) throw tooDeep("the value", fault);
  context.meter.read(SIZE.object * 2);
  let length = 1;
  if (Array.isArray(value)) for (const item of value) length += (yield* measure(item, context, depth + 1)) + 1;
  else {
    const record = withErrorFields(value);
    for (const key of Object.keys(record)) length += key.length + (yield* measure(record[key], context, depth + 1)) + 4;
  }
  return length;
}

/** Returns the JSON text, or that of `write`, after checking that it will fit in a string. */
export function* serialize(value: Value, context: Context, write?: (value: Value) => Work<string>): Work<string> {
  const minimum = yield* measure(value, context);
  // Above the limit, `allocateString` throws before the text is built.
  if (minimum > LIMITS.stringLength) context.meter.allocateString(minimum);
  const text = write ? yield* write(value) : JSON.stringify(value);
  context.meter.allocateString(text.length);
  return text;
}

/** A number that `measure` counts as one character can take this many bytes. */
const MAX_EXPANSION = 25;

/** Stops the run if a value is too large for the journal. */
export function assertRecordable(value: Json, name: string, context: Context): void {
  const measuring = measure(value, context);
  let next = measuring.next();
  // It yields once for each value, and each takes at least a byte.
  for (let count = 0; !next.done && count < LIMITS.valueBytes; count += 1) next = measuring.next();
  const minimum = next.done ? next.value : Infinity;
  if (minimum * MAX_EXPANSION <= LIMITS.valueBytes) return;
  if (minimum <= LIMITS.valueBytes && Buffer.byteLength(JSON.stringify(value)) <= LIMITS.valueBytes) return;
  throw new Halt("L5006", `${name} is larger than ${LIMITS.valueBytes / 1024} KiB`);
}

/** Returns the RFC 8785 text of a value that has been measured. Unlike `canonicalJson`, it does not validate again. */
export function* canonical(value: Value): Work<string> {
  yield;
  if (isPrimitive(value)) return JSON.stringify(value ?? null);
  if (Array.isArray(value)) {
    const items: string[] = [];
    for (const item of value) items.push(yield* canonical(item));
    return `[${items.join(",")}]`;
  }
  const record = withErrorFields(value as ValueRecord);
  return yield* canonicalFields(record, Object.keys(record).sort());
}

/** Like `canonical`, for the given fields of a record. Undefined fields are omitted. */
export function* canonicalFields(record: ValueRecord, sortedKeys: readonly string[]): Work<string> {
  let text = "";
  for (const key of sortedKeys) {
    if (record[key] !== undefined) text += `${text && ","}${JSON.stringify(key)}:${yield* canonical(record[key])}`;
  }
  return `{${text}}`;
}
