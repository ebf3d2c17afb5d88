/**
 * A workflow program's values, and the rules for creating, changing and converting them. A record is a plain object.
 * A branch is one of the concurrent parts of a scope such as `parallel`.
 *
 * Invariants
 * 1. A value is a primitive, a plain array or object of values, or a `Fn`. No host function is ever a value.
 * 2. Only a record's own fields are read, so no prototype is reachable.
 * 3. A branch changes only what it created. Branches therefore cannot observe the order in which they run.
 */
import { CODES, type Code } from "../codes.ts";
import { type Position, truncate } from "../diagnostics.ts";
import { LIMITS } from "../limits.ts";
import type { Eventual } from "./eventual.ts";
import { Halt, type Meter, SIZE } from "./meter.ts";

export type Primitive = undefined | null | boolean | number | string;
export type Value = Primitive | Value[] | ValueRecord | Fn;
export type ValueRecord = { [key: string]: Value };

/** What pure code needs to know about the branch that runs it. */
export type Context = {
  /** Charges work and allocations to the run's computation and memory budgets. */
  readonly meter: Meter;
  /** Whether the run is pinned to the standard language. */
  readonly standard: boolean;
  /** Whether the run started before revision 1 (see `pins.ts`), and so must compute and be charged as it was then. */
  readonly legacy: boolean;
  /** The number of enclosing concurrent scopes. */
  readonly depth: number;
  /** The number of unfinished function calls. */
  calls: number;
  /** The position of the current operation, for errors and journal entries. */
  at: Position;
};

export type Native = (args: Value[], context: Context) => Eventual<Value>;

export class Fn {
  readonly call: Native;
  /** The text of a function that the program defines. */
  readonly source: string;

  constructor(call: Native, source = "") {
    this.call = call;
    this.source = source;
  }
}

/** Carries a value that the program can catch. */
export class ProgramError extends Error {
  readonly value: Value;
  /** The key of the failed step, if a step threw the value. */
  readonly step: string | undefined;
  at: Position | undefined;

  constructor(value: Value, step?: string) {
    super("the program threw a value");
    this.value = value;
    this.step = step;
  }
}

export function fault(code: Code, message: string = CODES[code][0]): ProgramError {
  return new ProgramError(Object.freeze({ code, kind: "runtime", message: truncate(message) }));
}

export const isPrimitive = (value: Value): value is Primitive => typeof value !== "object" || value === null;
export const isNullish = (value: Value): value is null | undefined => value === null || value === undefined;
export const isRecord = (value: Value): value is ValueRecord =>
  !isPrimitive(value) && !Array.isArray(value) && !(value instanceof Fn);

/** Names a value's type for an error message. */
export function describe(value: Value): string {
  if (isNullish(value)) return String(value);
  if (Array.isArray(value)) return "an array";
  if (value instanceof Fn) return "a function";
  return typeof value === "object" ? "a record" : `a ${typeof value}`;
}

/** Checks that a value can be converted, and accounts for reading it. */
export function primitive(value: Value, context: Context): Primitive {
  if (typeof value === "string") context.meter.read(value.length * SIZE.character);
  if (isPrimitive(value)) return value;
  throw fault("L4018", `cannot convert ${describe(value)} to a string or number`);
}

export const toText = (value: Value, context: Context): string => String(primitive(value, context));
export const toNumber = (value: Value, context: Context): number =>
  typeof value === "number" ? value : Number(primitive(value, context));

export function equals(left: Value, right: Value, context: Context): boolean {
  if (typeof left === "string" && typeof right === "string" && left.length === right.length) {
    context.meter.read(left.length);
  }
  return left === right;
}

export function callable(value: Value, name: string): Fn {
  if (value instanceof Fn) return value;
  throw fault("L4011", `${name} is ${describe(value)}, not a function`);
}

/** Returns an array itself, or a string's code points. */
export function elementsOf(value: Value, context: Context): Value[] {
  if (Array.isArray(value)) return value;
  if (typeof value !== "string") throw fault("L4015", `cannot iterate over ${describe(value)}`);
  context.meter.allocateElements(value.length);
  return Array.from(value);
}

/** The depth of the branch that created a value. Values created outside every scope have no entry. */
const creationDepth = new WeakMap<object, number>();

/** Registers a new array, or a new record whose fields `setField` will add. */
export function created<T extends Value[] | ValueRecord>(value: T, context: Context): T {
  context.meter.allocate(SIZE.object);
  if (Array.isArray(value)) context.meter.allocateElements(value.length);
  if (context.depth > 0) creationDepth.set(value, context.depth);
  return value;
}

/** Whether the current branch created the value, and so may change it (invariant 3). */
export const isOwned = (value: object, { depth }: Context): boolean =>
  depth === 0 || (creationDepth.get(value) ?? 0) >= depth;

/** Transfers a value that a branch has thrown to the branch's parent, so that later branches cannot change it. */
export function transferToParent(thrown: Value, parent: Context): void {
  const queue = [thrown];
  for (const value of queue) {
    parent.meter.read(SIZE.field);
    if (isPrimitive(value) || value instanceof Fn || (creationDepth.get(value) ?? 0) <= parent.depth) continue;
    creationDepth.set(value, parent.depth);
    for (const member of Object.values(value)) queue.push(member);
  }
}

export function assertWritable(value: object, context: Context): void {
  if (!Object.isExtensible(value)) throw fault("L2031");
  if (!isOwned(value, context)) throw fault("L2032");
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
  if (key === "then" && value instanceof Fn) throw fault("L4021");
  if (Object.hasOwn(record, key)) context.meter.read(SIZE.field);
  else context.meter.allocate(SIZE.field);
  defineField(record, key, value);
}

/** Copies fields as `{ ...source }` does. */
export function copyFields(target: ValueRecord, source: Value, context: Context, except?: ReadonlySet<string>): void {
  if (isNullish(source) || source instanceof Fn) return;
  if (typeof source === "string") context.meter.allocateElements(source.length);
  const fields = Object(source) as ValueRecord;
  for (const key of Object.keys(fields)) if (!except?.has(key)) setField(target, key, fields[key], context);
}

export function appendAll(target: Value[], items: readonly Value[], context: Context): undefined {
  context.meter.allocateElements(items.length, target.length);
  for (const item of items) target.push(item);
}
