/**
 * A workflow program's values, and the rules for creating, changing and converting them. A record is a plain object.
 * A branch is one of the concurrent parts of a scope such as `parallel`.
 *
 * Invariants
 * 1. A value is a primitive, a plain array or object of values, an `Instance` or a `Fn`. No host function is ever a
 *    value.
 * 2. Only a record's own fields are read, so no prototype is reachable.
 * 3. A branch changes only what it created. Branches therefore cannot observe the order in which they run.
 */
import { CODES, type Code } from "../codes.ts";
import { type Position, truncate } from "../diagnostics.ts";
import { LIMITS } from "../limits.ts";
import { type Eventual, after } from "./eventual.ts";
import { Halt, type Meter, SIZE } from "./meter.ts";
import { TextBuilder } from "./text-builder.ts";
import { type Work, atOnce, each } from "./work.ts";

export type Primitive = undefined | null | boolean | number | string;
export type Value = Primitive | Value[] | ValueRecord | Instance | Fn;
export type ValueRecord = { [key: string]: Value };

/** What pure code needs to know about the branch that runs it. */
export type Context = {
  /** Charges work and allocations to the run's computation and memory budgets. */
  readonly meter: Meter;
  /** Whether the run is pinned to the standard language. */
  readonly standard: boolean;
  /** Whether the run started before revision 1 (see `pins.ts`), and so must compute and be charged as it was then. */
  readonly legacy: boolean;
  /** The revision with which the run started. Later corrections do not apply to it. */
  readonly revision: number;
  /** The number of enclosing concurrent scopes. */
  readonly depth: number;
  /** The number of unfinished function calls. */
  calls: number;
  /** The position of the current operation, for errors and journal entries. */
  at: Position;
  /** The error that is ending the run, while `finally` blocks run for it. */
  fatal?: ProgramError;
  /** True while a `catch` or `finally` block runs. */
  inHandler?: boolean;
};

export type Native = (args: Value[], context: Context) => Eventual<Value>;

/**
 * Whether the run has JavaScript's library and conversions. Other runs have only those of the standard language, and
 * can catch and depend on the errors that they get instead.
 */
export const isExtended = ({ legacy, standard }: Context): boolean => !legacy && !standard;

/** What a built-in function may have besides its code. */
export type Traits = {
  /** The name of a type such as `Array`. */
  readonly name?: string;
  /** Implements `new`. */
  readonly construct?: Native;
  /** Implements `instanceof`. */
  readonly hasInstance?: (value: Value) => boolean;
  /** Static members, such as `Array.from`. */
  readonly members?: ValueRecord;
  /** For a function of the program: how many parameters come before the first that is optional. */
  readonly length?: number;
  /** For a function of the program that uses `this`: calls it with that value. */
  readonly callOn?: (self: Value, args: Value[], context: Context) => Eventual<Value>;
  /** A call that the program writes may not pass more. A callback may still get an index and an array. */
  readonly maxArguments?: number;
  /** Replaces `call` where the function is a callback, so that it does not take an index for an option. */
  readonly asCallback?: Native;
};

export class Fn {
  readonly call: Native;
  readonly traits: Traits | undefined;
  /** The text of a function that the program defines. */
  readonly source: string;

  constructor(call: Native, source = "", traits?: Traits) {
    this.call = call;
    this.source = source;
    this.traits = traits;
  }
}

/** A value such as a `Set`, `Date` or iterator. A program reaches its state only through the library's methods. */
export abstract class Instance {
  abstract readonly kind: "Set" | "Map" | "Date" | "RegExp" | "Iterator" | "URL" | "URLSearchParams";

  /** The values that it keeps alive. */
  contents(): Iterable<Value> {
    return [];
  }

  /** Starts an iteration, if it is iterable. */
  cursor?(): Cursor;

  /** Reads a property such as `size`. */
  property?(name: string): Value;

  /** Converts it, if it has a useful conversion. */
  toPrimitive?(hint: "string" | "number"): Primitive;
}

export const END = Symbol("end");
/** Returns the next element of an iteration. */
export type Cursor = (context: Context) => Eventual<Value | typeof END>;

/** An error is a record that is listed here, with the name of its constructor. */
const errorTypes = new WeakMap<object, string>();

export const errorTypeOf = (value: Value): string | undefined =>
  isPrimitive(value) ? undefined : errorTypes.get(value);

export function markAsError<T extends ValueRecord>(record: T, type: string): T {
  errorTypes.set(record, type);
  return record;
}

/** The `#private` members of each class and instance that has any. */
export const privateMembers = new WeakMap<object, ValueRecord>();

const inheritedMethods = new WeakMap<object, (name: string) => Value>();

/** Lets the library find the methods of a class's instance, such as `toJSON`. */
export const inherit = (instance: ValueRecord, find: (name: string) => Value): void =>
  void inheritedMethods.set(instance, find);

/** Returns a record's own field, or else the method of its class. */
export const fieldOrMethod = (record: ValueRecord, name: string): Value =>
  Object.hasOwn(record, name) ? record[name] : inheritedMethods.get(record)?.(name);

/** The getters of each record whose literal has any. */
export const getters = new WeakMap<object, Map<string, Fn>>();

export const getterOf = (record: object, key: string): Fn | undefined => getters.get(record)?.get(key);

/** Only `readField` calls the getter. Code that reads the field directly cannot wait for it, and so gets an error. */
export function defineGetter(record: ValueRecord, key: string, getter: Fn, context: Context): void {
  context.meter.allocate(SIZE.object * 4);
  setField(record, key, getter, context);
  getters.set(record, (getters.get(record) ?? new Map<string, Fn>()).set(key, getter));
  Object.defineProperty(record, key, {
    get: () => {
      throw unsupported("L4014", `the library cannot call the getter ${key} here; pass a copy, \`{ ...record }\``);
    },
  });
}

/** Reads an own field, or calls its getter. */
export function readField(record: Readonly<ValueRecord>, key: string, context: Context): Eventual<Value> {
  const getter = getterOf(record, key);
  if (getter) return callbackOf(getter, key, record)([], context);
  return Object.hasOwn(record, key) ? record[key] : undefined;
}

/** Returns a record's fields with each getter as a function, for code that must neither call the program nor fail. */
export function withoutGetters(record: ValueRecord): ValueRecord {
  if (!getters.has(record)) return record;
  return Object.fromEntries(Object.keys(record).map((key) => [key, getterOf(record, key) ?? record[key]]));
}

/** Carries a thrown value. The program can catch it, unless it `isFatal`. */
export class ProgramError extends Error {
  readonly value: Value;
  /** The key of the failed step, if a step threw the value. */
  readonly step: string | undefined;
  at: Position | undefined;
  /** Whether JavaScript would have run the code without this error. */
  unsupported = false;
  /** Replaces the advice of the error's code. The program does not see it. */
  fix: string | undefined;

  constructor(value: Value, step?: string) {
    super("the program threw a value");
    this.value = value;
    this.step = step;
    if (step !== undefined && isRecord(value) && !errorTypes.has(value)) markAsError(value, "Error");
  }
}

/** What JavaScript throws for the same mistake. */
const ERROR_TYPES: Partial<Record<Code, string>> = {
  L2004: "ReferenceError",
  L2031: "TypeError",
  L3041: "TypeError",
  L4010: "TypeError",
  L4011: "TypeError",
  L4014: "TypeError",
  L4015: "TypeError",
  L4016: "TypeError",
  L4017: "RangeError",
  L4018: "TypeError",
};

/** An error that the engine raises. Its value is frozen. */
export class Fault extends ProgramError {}

export function fault(code: Code, message: string = CODES[code][0], type = ERROR_TYPES[code] ?? "Error"): ProgramError {
  // Without a copy, the start of a long message would keep all of it in memory.
  const text = message.length > LIMITS.messageLength ? structuredClone(truncate(message)) : truncate(message);
  return new Fault(markAsError(Object.freeze({ code, kind: "runtime", message: text }), type));
}

/** Like `fault`, for code that JavaScript would run. */
export const unsupported = (...args: Parameters<typeof fault>): ProgramError =>
  Object.assign(fault(...args), { unsupported: true });

export const withFix = (error: ProgramError, fix: string | undefined): ProgramError => Object.assign(error, { fix });

/**
 * Whether the error must fail the run. A handler that was written for JavaScript does not expect it, and would continue
 * with a wrong result. The standard language and older runs let a program catch it.
 */
export const isFatal = (error: ProgramError, context: Context): boolean => error.unsupported && isExtended(context);

export const isPrimitive = (value: Value): value is Primitive => typeof value !== "object" || value === null;
export const isNullish = (value: Value): value is null | undefined => value === null || value === undefined;
export const isRecord = (value: Value): value is ValueRecord =>
  !isPrimitive(value) && !Array.isArray(value) && !(value instanceof Fn) && !(value instanceof Instance);

/** Names a value's type for an error message. */
export function describe(value: Value): string {
  if (isNullish(value)) return String(value);
  if (Array.isArray(value)) return "an array";
  if (value instanceof Fn) return "a function";
  if (value instanceof Instance) return value.kind === "Iterator" ? "an iterator" : `a ${value.kind}`;
  return typeof value === "object" ? "a record" : `a ${typeof value}`;
}

export const tooDeep = (name: string, raise = unsupported): Error =>
  raise("L3041", `${name} contains itself or has more than ${LIMITS.valueDepth} levels`);

const STANDARD_CONVERSIONS =
  'use a field or `json.stringify(value)`; for an array, use `join(list, ", ")`, `max(...list)`, `min(...list)` or `list.includes(item)`';

/**
 * Converts a value as JavaScript does, and accounts for reading it. Throws where the result would be useless, such as
 * "[object Object]".
 */
export function primitive(value: Value, context: Context, hint: "string" | "number" = "number", depth = 0): Primitive {
  if (typeof value === "string") {
    context.meter.flatten(value);
    context.meter.read(value.length * SIZE.character);
  }
  if (isPrimitive(value)) return value;
  if (value instanceof Instance && value.toPrimitive) {
    const converted = value.toPrimitive(hint);
    if (typeof converted === "string") context.meter.allocateString(converted.length);
    return converted;
  }
  if (isExtended(context)) {
    if (Array.isArray(value)) return atOnce(arrayText(value, context, depth));
    if (depth > LIMITS.valueDepth) throw tooDeep("the value");
    context.meter.spend(1);
    if (isRecord(value) && errorTypes.has(value) && !hasOwnConversion(value)) {
      const [name = errorTypes.get(value), message] = [fieldOrMethod(value, "name"), value["message"]];
      const parts = [name, message].map((part = "") => String(primitive(part, context, "string", depth + 1)));
      return atOnce(joining(parts.filter(Boolean), ": ", context));
    }
  }
  const error = unsupported("L4018", `cannot convert ${describe(value)} to a string or number`);
  throw withFix(error, isExtended(context) ? undefined : STANDARD_CONVERSIONS);
}

/** JavaScript would call these methods to convert the record. */
export const hasOwnConversion = (record: ValueRecord): boolean =>
  Object.hasOwn(record, "toString") || ["toString", "valueOf"].some((name) => fieldOrMethod(record, name));

/** Like `String(array)`, in an extended run. */
export function arrayText(array: Value[], context: Context, depth = 0): Work<string> {
  if (depth > LIMITS.valueDepth) throw tooDeep("the value");
  context.meter.spend(1);
  return joining(array, ",", context, depth + 1);
}

/** Like `items.join(separator)`. */
export function* joining(items: readonly Value[], separator: string, context: Context, depth = 0): Work<string> {
  context.meter.read(items.length * SIZE.element);
  const text = new TextBuilder();
  for (let index = 0; index < items.length; index += 1) {
    const item = items[index] ?? "";
    if (index > 0) text.add(separator);
    if (Array.isArray(item) && isExtended(context)) text.add(yield* arrayText(item, context, depth));
    else text.add(String(primitive(item, context, "string", depth)));
    yield;
  }
  context.meter.allocateString(text.length);
  return text.toString();
}

export const toText = (value: Value, context: Context): string => String(primitive(value, context, "string"));
export const toNumber = (value: Value, context: Context): number =>
  typeof value === "number" ? value : Number(primitive(value, context));

export function equals(left: Value, right: Value, context: Context): boolean {
  if (typeof left === "string" && typeof right === "string" && left.length === right.length) {
    context.meter.flatten(left);
    context.meter.flatten(right);
    context.meter.read(left.length);
  }
  return left === right;
}

export function callable(value: Value, name: string): Fn {
  if (value instanceof Fn) return value;
  throw fault("L4011", `${name} is ${describe(value)}, not a function`);
}

/** Returns the code to run when the library calls a function with arguments that the program did not write. */
export function callbackOf(value: Value, name = "the callback", self?: Value): Native {
  const { call, traits: { callOn, asCallback = call } = {} } = callable(value, name);
  return callOn ? (args, context) => callOn(self, args, context) : asCallback;
}

function codePointsOf(text: string, { meter }: Context): string[] {
  meter.flatten(text);
  meter.allocateElements(text.length);
  return Array.from(text);
}

/** Returns an array itself, a string's code points, or up to `count` elements of another iterable value. */
export function elementsOf(value: Value, context: Context, count = Infinity): Eventual<Value[]> {
  if (Array.isArray(value)) return value;
  if (typeof value === "string") return codePointsOf(value, context);
  const next = cursorOf(value, context);
  const items: Value[] = [];
  const add = (item: Value | typeof END): true | undefined => {
    if (item === END) return true;
    context.meter.allocateElements(1, items.length);
    return void items.push(item);
  };
  return after(
    each({ length: count }, context, () => after(next(context), add)),
    () => items,
  );
}

/** Starts an iteration that, as in JavaScript, sees the changes made during it. */
export function cursorOf(value: Value, context: Context): Cursor {
  if (value instanceof Instance && value.cursor) return value.cursor();
  if (typeof value !== "string" && !Array.isArray(value)) {
    const fix = isExtended(context) ? undefined : "use an array or a string; for a record, use `entries(record)`";
    throw withFix(fault("L4015", `cannot iterate over ${describe(value)}`), fix);
  }
  const items = Array.isArray(value) ? value : codePointsOf(value, context);
  let index = 0;
  return () => {
    if (index < items.length) return items[index++];
    index = Infinity;
    return END;
  };
}

/** The depth of the branch that created a value. Values created outside every scope have no entry. */
const creationDepth = new WeakMap<object, number>();

/** Registers a new array or instance, or a new record whose fields `setField` will add. */
export function created<T extends Value[] | ValueRecord | Instance>(value: T, context: Context): T {
  context.meter.allocate(SIZE.object);
  if (Array.isArray(value)) context.meter.allocateElements(value.length);
  return own(value, context);
}

/** Registers a new record that already has its fields. */
export function recordOf(fields: ValueRecord, context: Context): ValueRecord {
  context.meter.allocate(Object.keys(fields).length * SIZE.field);
  return created(fields, context);
}

/** Like `created`, for a value whose memory has been charged. */
export function own<T extends object>(value: T, context: Context): T {
  if (context.depth > 0) creationDepth.set(value, context.depth);
  return value;
}

/** Whether the current branch created the value, and so may change it (invariant 3). */
export const isOwned = (value: object, { depth }: Context): boolean =>
  depth === 0 || (creationDepth.get(value) ?? 0) >= depth;

/**
 * Transfers a value that a branch has returned or thrown to the branch's parent, so that later branches cannot change
 * it.
 */
export function* transferToParent(root: Value, parent: Context): Work<void> {
  // The journal records the start of a thrown text.
  if (typeof root === "string") parent.meter.flatten(root);
  const queue = [root];
  for (const value of queue) {
    yield;
    parent.meter.read(SIZE.field);
    if (isPrimitive(value) || value instanceof Fn || (creationDepth.get(value) ?? 0) <= parent.depth) continue;
    creationDepth.set(value, parent.depth);
    for (const member of contentsOf(value)) {
      queue.push(member);
      yield;
    }
  }
}

function* contentsOf(value: Value[] | ValueRecord | Instance): Iterable<Value> {
  if (value instanceof Instance) yield* value.contents();
  else if (Array.isArray(value)) yield* Object.values(value);
  else {
    // An error's `cause` is not enumerable.
    for (const key of Object.getOwnPropertyNames(value)) yield getterOf(value, key) ?? value[key];
    if (privateMembers.has(value)) yield privateMembers.get(value);
  }
}

/** The values that `Object.freeze` has frozen, as opposed to the engine. */
export const frozenByProgram = new WeakSet<object>();

export function assertWritable(value: object, context: Context): void {
  if (!Object.isExtensible(value)) throw (frozenByProgram.has(value) ? fault : unsupported)("L2031");
  if (!isOwned(value, context)) throw unsupported("L2032");
}

/** Sets an own field. JSON from outside may have a field named `__proto__`, which assignment would not create. */
export function defineField<T>(record: Record<string, T>, key: string, value: T): void {
  if (key !== "__proto__") record[key] = value;
  else Object.defineProperty(record, key, { value, enumerable: true, writable: true, configurable: true });
}

export function setField(record: ValueRecord, key: string, value: Value, context: Context): void {
  if (key.length > LIMITS.fieldNameLength)
    throw new Halt("L4102", `a field name exceeds ${LIMITS.fieldNameLength} characters`);
  // JavaScript would treat such a record as a promise.
  if (key === "then" && value instanceof Fn) throw unsupported("L4021");
  if (Object.hasOwn(record, key)) context.meter.read(SIZE.field);
  else context.meter.allocate(SIZE.field);
  if (getters.get(record)?.delete(key)) Object.defineProperty(record, key, { writable: true });
  defineField(record, key, value);
}

/** Copies fields as `{ ...source }` does. */
export function copyFields(
  target: ValueRecord,
  source: Value,
  context: Context,
  except?: ReadonlySet<string>,
): Eventual<undefined> {
  const fields = fieldsOf(source, context);
  const keys = Object.keys(fields);
  return each<never>(keys, context, (index) => {
    const key = keys[index] as string;
    if (except?.has(key)) return undefined;
    return after(readField(fields, key, context), (value): undefined => {
      setField(target, key, value, context);
    });
  });
}

/** Returns an object whose own fields are those that JavaScript would list for the value. It is not a value itself. */
export function fieldsOf(value: Value, context: Context): Readonly<ValueRecord> {
  if (isNullish(value) || value instanceof Fn || value instanceof Instance) return {};
  if (typeof value === "string") {
    context.meter.flatten(value);
    context.meter.allocateElements(value.length);
  }
  return Object(value) as ValueRecord;
}

export function appendAll(target: Value[], items: readonly Value[], context: Context): undefined {
  context.meter.allocateElements(items.length, target.length);
  for (const item of items) target.push(item);
}
