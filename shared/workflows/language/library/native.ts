/** Helpers for defining built-ins. The host's own functions are called only with primitives. */
import type { Eventual } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  Fn,
  type Native,
  type Primitive,
  type Traits,
  type Value,
  type ValueRecord,
  describe,
  fault,
  primitive,
} from "../runtime/values.ts";

export type Method<T> = (self: T, args: Value[], context: Context) => Eventual<Value>;
export type Methods<T> = Readonly<Record<string, Method<T>>>;

export const wrongType = (expected: string, value: Value, raise = fault): Error =>
  raise("L4016", `expected ${expected}, not ${describe(value)}`);

/** Makes the host's error one that a program can catch. Its message is not used, because it varies between hosts. */
export function callHost<T>(name: string, call: () => T): T {
  try {
    return call();
  } catch (thrown) {
    const type = (thrown as Error).name;
    throw fault("L4016", `the argument of ${name} is ${type === "RangeError" ? "out of range" : "invalid"}`, type);
  }
}

/** Charges a primitive that the host has returned. */
export function charged<T extends Primitive>(result: T, context: Context): T {
  if (typeof result === "string") context.meter.allocateString(result.length);
  return result;
}

export type Hint = "string" | "number";

/** Wraps a host function whose result is at most a few times as long as its arguments, one for each hint. */
export function fromHost(call: (...args: never[]) => Primitive, ...hints: Hint[]): Native {
  return (args, context) => {
    const converted = args.slice(0, hints.length).map((arg, index) => primitive(arg, context, hints[index]));
    return charged(
      callHost(call.name, () => call(...(converted as never[]))),
      context,
    );
  };
}

/** Every call costs something, so that a loop inside the library cannot call it for free. */
function metered(call: Native): Native {
  return (args, context) => {
    context.meter.read(SIZE.object * 2 + args.length * SIZE.element);
    return call(args, context);
  };
}

export const toFunction = (call: Native): Fn => new Fn(metered(call));

export type Members = Record<string, Native | Fn | number>;

/** Builds a frozen record such as `Math`. As in JavaScript, its members are not enumerable. */
export function namespace(members: Members): ValueRecord {
  const record = {};
  for (const [name, member] of Object.entries(members)) {
    Object.defineProperty(record, name, { value: typeof member === "function" ? toFunction(member) : member });
  }
  return Object.freeze(record);
}

/** The globals such as `Array` and `Error`, by name. */
export const TYPES = new Map<string, Fn>();

export function registerType(name: string, call: Native, traits: Traits): Fn {
  const type = new Fn(call, "", { ...traits, name });
  TYPES.set(name, type);
  return type;
}

/** The records that have no prototype in JavaScript either, and so no `constructor`. */
export const bareRecords = new WeakSet<object>();

export function bare(record: ValueRecord): ValueRecord {
  bareRecords.add(record);
  return record;
}

/** Builds a global such as `Array`. Without `call`, it can be used only with `new`. */
export function defineType(
  name: string,
  type: Pick<Traits, "construct" | "hasInstance"> & { call?: Native; members?: Members },
): Fn {
  const needsNew = (): never => {
    throw fault("L4011", `${name} must be called with \`new\``);
  };
  const { call = needsNew, construct, hasInstance, members = {} } = type;
  return registerType(name, metered(call), {
    members: namespace(members),
    ...(construct && { construct: metered(construct) }),
    ...(hasInstance && { hasInstance }),
  });
}

/** Builds a table from names that are separated by spaces. */
export const tableOf = <T>(names: string, define: (name: string) => T): Record<string, T> =>
  Object.fromEntries(names.split(" ").map((name) => [name, define(name)]));
