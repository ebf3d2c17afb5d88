/**
 * The built-in functions of the workflow language that depend only on their arguments. Calls to `context.meter` charge
 * their work and memory to the run's budgets, and `created` registers a new array or record.
 */
import { mapFields } from "../runtime/data.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  Fn,
  type Native,
  type Value,
  type ValueRecord,
  callbackOf,
  copyFields,
  created,
  describe,
  fault,
  isRecord,
  primitive,
  toNumber,
  toText,
} from "../runtime/values.ts";
import { each, paced } from "../runtime/work.ts";
import { ARRAY_METHODS, join } from "./arrays.ts";
import { DURATION_HINT, parseDuration } from "./duration.ts";
import { STANDARD_JSON } from "./json.ts";
import { type SelectField, listFields, methodOf } from "./members.ts";
import { wrongType } from "./native.ts";
import { folding } from "./numbers.ts";
import { sortByKey, unique } from "./sorting.ts";
import { STRING_METHODS } from "./strings.ts";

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

function asString(value: Value, context: Context): string {
  if (typeof value !== "string") throw wrongType("a string", value);
  context.meter.flatten(value);
  return value;
}

/** A function that a program may call with up to that many arguments. */
const taking = (maxArguments: number, call: Native): Fn => new Fn(call, "", { maxArguments });

/** Calls a method of the first argument with the next `count` arguments. A callback may be given more. */
function callingMethod(name: string, expected: string, count: number): Native {
  return ([self, ...args], context) => {
    const method = methodOf(self, name);
    if (method === undefined) throw wrongType(expected, self);
    return method.call(args.slice(0, count), context);
  };
}

const fromMethod = (name: string, expected: string, count: number): Fn =>
  taking(count + 1, callingMethod(name, expected, count));

/** In the standard language, `check` first refuses the arguments that only the default language accepts. */
function restricted({ call, traits }: Fn, check: (args: Value[], context: Context) => unknown): Fn {
  const checked =
    (body: Native): Native =>
    (args, context) => {
      if (context.standard) check(args, context);
      return body(args, context);
    };
  return new Fn(checked(call), "", { ...traits, asCallback: checked(traits?.asCallback ?? call) });
}

const onArrays = (fn: Fn): Fn => restricted(fn, ([first]) => asArray(first));
const onPrimitives = (fn: Fn): Fn => restricted(fn, ([first], context) => primitive(first, context));

/** In the standard language, the callback gets an item and its index, but not the array. */
function visiting(name: "map" | "filter" | "find" | "some" | "every"): Native {
  return ([list, callback], context) => {
    const items = asArray(list);
    const call = callbackOf(callback);
    return ARRAY_METHODS[name](
      items,
      [new Fn((args) => call(context.standard ? args.slice(0, 2) : args, context))],
      context,
    );
  };
}

const numeric = (operation: (value: number) => number): Fn =>
  taking(1, ([value], context) => operation(toNumber(value, context)));

/** Combines numbers that are given in one array or as separate arguments. */
function aggregate(combine: (a: number, b: number) => number, initial: number): Fn {
  const asCallback: Native = (args, context) => {
    const items = Array.isArray(args[0]) ? args[0] : args;
    context.meter.read(items.length * SIZE.element);
    return folding(combine, initial)(items, context);
  };
  const call: Native = (args, context) => {
    if (!context.legacy && Array.isArray(args[0]) && args.slice(1).some((arg) => arg !== undefined)) {
      throw fault("L4016", "expected either one array or separate numbers");
    }
    return asCallback(args, context);
  };
  return new Fn(call, "", { asCallback });
}

const splitWithoutLimit = callingMethod("split", "a string", 1);
const splitWithLimit = callingMethod("split", "a string", 2);
const split = new Fn((args, context) => (context.legacy ? splitWithoutLimit : splitWithLimit)(args, context), "", {
  maxArguments: 3,
  asCallback: splitWithoutLimit,
});

function fieldNames(value: Value, context: Context): string[] {
  const names = Object.keys(asRecord(value));
  context.meter.read(names.length * SIZE.field);
  return names;
}

const listing = (select?: SelectField): Fn =>
  taking(1, ([record], context) => listFields(asRecord(record), fieldNames(record, context), context, select));

function merge(records: Value[], context: Context): Eventual<Value> {
  const merged = created({}, context);
  return after(
    each(records, context, (index) => copyFields(merged, asRecord(records[index]), context)),
    () => merged,
  );
}

function len([value]: Value[], context: Context): number {
  if (typeof value === "string" || Array.isArray(value)) return value.length;
  if (context.standard) throw wrongType("an array or a string", value);
  if (isRecord(value)) return fieldNames(value, context).length;
  throw wrongType("an array, a string or a record", value);
}

function replace([text, search, replacement]: Value[], context: Context): Eventual<string> {
  if (context.standard) primitive(replacement, context);
  const parts = STRING_METHODS.split(asString(text, context), [asString(search, context)], context);
  return after(parts, (list) => join(asArray(list), [asString(replacement, context)], context));
}

function range([first, second]: Value[], context: Context): Value {
  const start = second === undefined ? 0 : asInteger(first);
  const end = asInteger(second ?? first);
  context.meter.allocateElements(Math.max(0, end - start));
  const numbers = created<Value[]>([], context);
  for (let value = start; value < end; value += 1) numbers.push(value);
  return numbers;
}

export const LIBRARY: ValueRecord = {
  keys: listing(),
  values: listing((_key, value) => value),
  entries: listing((key, value, context) => created([key, value], context)),
  has: taking(2, ([record, key], context) => Object.hasOwn(asRecord(record), toText(key, context))),
  merge: restricted(new Fn(merge), ([first, second]) => [asRecord(first), asRecord(second)]),
  len: taking(1, len),
  map: taking(2, visiting("map")),
  filter: taking(2, visiting("filter")),
  find: taking(2, (args, context) => after(visiting("find")(args, context), (item) => item ?? null)),
  some: taking(2, visiting("some")),
  every: taking(2, visiting("every")),
  sort: taking(2, ([list, by], context) => sortByKey(asArray(list), by, context)),
  slice: onArrays(fromMethod("slice", "an array or a string", 2)),
  concat: onArrays(fromMethod("concat", "an array or a string", Infinity)),
  join: fromMethod("join", "an array", 1),
  reverse: fromMethod("toReversed", "an array", 0),
  unique: taking(1, ([list], context) => paced(unique(asArray(list), context), context)),
  range: taking(2, range),
  sum: onArrays(aggregate((a, b) => a + b, 0)),
  split,
  trim: fromMethod("trim", "a string", 0),
  lower: fromMethod("toLowerCase", "a string", 0),
  upper: fromMethod("toUpperCase", "a string", 0),
  startsWith: fromMethod("startsWith", "a string", 1),
  endsWith: fromMethod("endsWith", "a string", 1),
  contains: onPrimitives(fromMethod("includes", "an array or a string", 1)),
  replace: taking(3, replace),
  min: onPrimitives(aggregate(Math.min, Infinity)),
  max: onPrimitives(aggregate(Math.max, -Infinity)),
  ...mapFields({ abs: Math.abs, floor: Math.floor, ceil: Math.ceil, round: Math.round, parseNumber: Number }, numeric),
  assert: taking(2, ([condition, message], context) => {
    if (!condition) throw fault("L4012", message === undefined ? undefined : toText(message, context));
    return undefined;
  }),
  duration: taking(1, ([text], context) => {
    const ms = parseDuration(asString(text, context));
    if (Number.isNaN(ms)) throw fault("L4016", DURATION_HINT);
    return ms;
  }),
  json: STANDARD_JSON,
  undefined,
  NaN: Number.NaN,
  Infinity,
};
