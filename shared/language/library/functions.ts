/**
 * The built-in functions of the workflow language that depend only on their arguments. Calls to `context.meter` charge
 * their work and memory to the run's budgets, and `created` registers a new array or record.
 */
import { digestOf } from "../../protocol/base/canonical.ts";
import { parseJson } from "../../protocol/base/json.ts";
import { LIMITS } from "../limits.ts";
import { canonical, mapFields, serialize } from "../runtime/data.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  Fn,
  type Native,
  type Value,
  type ValueRecord,
  callable,
  copyFields,
  created,
  describe,
  fault,
  isPrimitive,
  isRecord,
  toNumber,
  toText,
  tooDeep,
} from "../runtime/values.ts";
import { ARRAY_METHODS, join } from "./arrays.ts";
import { DURATION_HINT, parseDuration } from "./duration.ts";
import { methodOf } from "./members.ts";
import { STRING_METHODS } from "./strings.ts";

const wrongType = (expected: string, value: Value): Error =>
  fault("L4016", `expected ${expected}, not ${describe(value)}`);

export function asArray(value: Value): Value[] {
  if (Array.isArray(value)) return value;
  throw wrongType("an array", value);
}

export function asInteger(value: Value): number {
  if (typeof value === "number" && Number.isSafeInteger(value)) return value;
  throw fault("L4016", `expected a whole number, not ${typeof value === "number" ? value : describe(value)}`);
}

function asRecord(value: Value): ValueRecord {
  if (isRecord(value)) return value;
  throw wrongType("a record", value);
}

function asString(value: Value): string {
  if (typeof value === "string") return value;
  throw wrongType("a string", value);
}

/**
 * A function that calls a method of its first argument with the next `argumentCount` arguments. Any further ones are
 * dropped, so `map(list, trim)` works.
 */
function fromMethod(name: string, expected: string, argumentCount: number): Native {
  return ([self, ...args], context) => {
    const method = methodOf(self, name);
    if (method === undefined) throw wrongType(expected, self);
    return method.call(args.slice(0, argumentCount), context);
  };
}

const numeric =
  (operation: (value: number) => number): Native =>
  ([value], context) =>
    operation(toNumber(value, context));

/** Combines numbers that are given in one array or as separate arguments. */
function aggregate(combine: (a: number, b: number) => number, initial: number): Native {
  return (args, context) => {
    const items = Array.isArray(args[0]) ? args[0] : args;
    context.meter.read(items.length * SIZE.element);
    return items.reduce<number>((total, item) => combine(total, toNumber(item, context)), initial);
  };
}

function fieldNames(value: Value, context: Context): string[] {
  const names = Object.keys(asRecord(value));
  context.meter.read(names.length * SIZE.field);
  return names;
}

function listFields(select: (key: string, value: Value, context: Context) => Value): Native {
  return ([record], context) =>
    created(
      fieldNames(record, context).map((key) => select(key, asRecord(record)[key], context)),
      context,
    );
}

/** Places a value in the total order: first by rank, then by the key within that rank. */
function sortKey(value: Value, context: Context): { rank: number; key: number | string } {
  if (typeof value === "number") return Number.isNaN(value) ? { rank: 2, key: 0 } : { rank: 1, key: value };
  if (typeof value === "string") return { rank: 3, key: toText(value, context) };
  if (isPrimitive(value)) return { rank: 0, key: [undefined, null, false, true].indexOf(value) };
  return { rank: 4, key: serialize(value, context, canonical) };
}

function sort([list, by]: Value[], context: Context): Eventual<Value> {
  const items = [...asArray(list)];
  context.meter.read(items.length * Math.log2(items.length + 1) * SIZE.field);
  const keyOf = new Fn(([item]) => (by === undefined ? item : callable(by, "the sort key").call([item], context)));
  return after(ARRAY_METHODS.map(items, [keyOf], context), (keys) => {
    const rows = asArray(keys).map((key, index) => ({ item: items[index], ...sortKey(key, context) }));
    rows.sort((a, b) => a.rank - b.rank || (a.key < b.key ? -1 : Number(a.key > b.key)));
    return created(
      rows.map(({ item }) => item),
      context,
    );
  });
}

function unique([list]: Value[], context: Context): Value {
  const firsts = new Map<string, Value>();
  context.meter.spend(asArray(list).length);
  for (const item of asArray(list)) {
    const { rank, key } = sortKey(item, context);
    const text = `${rank}${key}`;
    // Long keys are hashed, because V8 looks up very long strings slowly.
    const id = text.length > LIMITS.fieldNameLength ? digestOf(text) : text;
    if (!firsts.has(id)) firsts.set(id, item);
  }
  return created([...firsts.values()], context);
}

function range([first, second]: Value[], context: Context): Value {
  const start = second === undefined ? 0 : asInteger(first);
  const end = asInteger(second ?? first);
  context.meter.allocateElements(Math.max(0, end - start));
  const numbers = created<Value[]>([], context);
  for (let value = start; value < end; value += 1) numbers.push(value);
  return numbers;
}

/** Registers each array and record in a parsed JSON value, and enforces the depth limit. */
function registerParsed(value: Value, context: Context, depth: number): void {
  if (!Array.isArray(value) && !isRecord(value)) return;
  if (depth > LIMITS.valueDepth) throw tooDeep("the JSON text");
  const members = Object.values(created(value, context));
  if (!Array.isArray(value)) context.meter.allocate(members.length * SIZE.field);
  for (const member of members) registerParsed(member, context, depth + 1);
}

function parse([text]: Value[], context: Context): Value {
  context.meter.allocateString(asString(text).length);
  const value = parseJson(asString(text)) as Value;
  if (value === undefined) throw fault("L4016", "the argument of json.parse is not valid JSON");
  registerParsed(value, context, 1);
  return value;
}

const toFunctions = (natives: Record<string, Native>): ValueRecord => mapFields(natives, (call) => new Fn(call));

const FUNCTIONS: Record<string, Native> = {
  keys: listFields((key) => key),
  values: listFields((_key, value) => value),
  entries: listFields((key, value, context) => created([key, value], context)),
  has: ([record, key], context) => Object.hasOwn(asRecord(record), toText(key, context)),
  merge: (records, context) => {
    const merged = created({}, context);
    for (const record of records) copyFields(merged, asRecord(record), context);
    return merged;
  },
  len: ([value], context) => {
    if (typeof value === "string" || Array.isArray(value)) return value.length;
    if (isRecord(value)) return fieldNames(value, context).length;
    throw wrongType("an array, a string or a record", value);
  },
  map: fromMethod("map", "an array", 1),
  filter: fromMethod("filter", "an array", 1),
  find: ([list, test], context) => after(ARRAY_METHODS.find(asArray(list), [test], context), (item) => item ?? null),
  some: fromMethod("some", "an array", 1),
  every: fromMethod("every", "an array", 1),
  sort,
  slice: fromMethod("slice", "an array or a string", 2),
  concat: fromMethod("concat", "an array or a string", Infinity),
  join: fromMethod("join", "an array", 1),
  reverse: fromMethod("toReversed", "an array", 0),
  unique,
  range,
  sum: aggregate((a, b) => a + b, 0),
  split: fromMethod("split", "a string", 1),
  trim: fromMethod("trim", "a string", 0),
  lower: fromMethod("toLowerCase", "a string", 0),
  upper: fromMethod("toUpperCase", "a string", 0),
  startsWith: fromMethod("startsWith", "a string", 1),
  endsWith: fromMethod("endsWith", "a string", 1),
  contains: fromMethod("includes", "an array or a string", 1),
  replace: ([text, search, replacement], context) =>
    join(asArray(STRING_METHODS.split(asString(text), [asString(search)], context)), [asString(replacement)], context),
  min: aggregate(Math.min, Infinity),
  max: aggregate(Math.max, -Infinity),
  abs: numeric(Math.abs),
  floor: numeric(Math.floor),
  ceil: numeric(Math.ceil),
  round: numeric(Math.round),
  parseNumber: numeric(Number),
  assert: ([condition, message], context) => {
    if (!condition) throw fault("L4012", message === undefined ? undefined : toText(message, context));
    return undefined;
  },
  duration: ([text]) => {
    const ms = parseDuration(asString(text));
    if (Number.isNaN(ms)) throw fault("L4016", DURATION_HINT);
    return ms;
  },
};

const stringify: Native = ([value], context) => (value === undefined ? undefined : serialize(value, context));

export const LIBRARY: ValueRecord = {
  ...toFunctions(FUNCTIONS),
  json: Object.freeze(toFunctions({ parse, stringify })),
  undefined,
  NaN: Number.NaN,
  Infinity,
};
