/** Implements `a.b` and `a[b]`: a record's own fields, and other values' indexes, length and built-in methods. */
import {
  type Context,
  Fn,
  type Value,
  assertWritable,
  describe,
  fault,
  isNullish,
  isRecord,
  setField,
  toText,
} from "../runtime/values.ts";
import { ARRAY_METHODS, type Method } from "./arrays.ts";
import { NUMBER_METHODS, STRING_METHODS } from "./strings.ts";

function bind<T>(methods: Record<string, Method<T>>, self: T, name: string): Fn | undefined {
  const method = Object.hasOwn(methods, name) ? methods[name] : undefined;
  return method && new Fn((args, context) => method(self, args, context));
}

/** Returns a built-in method, bound to its receiver. */
export function methodOf(self: Value, name: Value): Fn | undefined {
  if (typeof name !== "string") return undefined;
  if (Array.isArray(self)) return bind(ARRAY_METHODS, self, name);
  if (typeof self === "string") return bind(STRING_METHODS, self, name);
  return typeof self === "number" ? bind(NUMBER_METHODS, self, name) : undefined;
}

/** Converts a key to a number if it is numeric, and otherwise to a string. */
function toIndexOrName(key: Value, context: Context): string | number {
  if (typeof key === "number" || key === "length") return key;
  const name = toText(key, context);
  return String(Number(name)) === name ? Number(name) : name;
}

export function getMember(self: Value, key: Value, context: Context): Value {
  if (isRecord(self)) {
    const field = toText(key, context);
    return Object.hasOwn(self, field) ? self[field] : undefined;
  }
  const name = toIndexOrName(key, context);
  if (isNullish(self)) throw fault("L4010", `cannot read "${name}" of ${self}`);
  if (typeof self === "string" || Array.isArray(self)) {
    if (typeof name === "number") return self[name];
    if (name === "length") return self.length;
  }
  if (methodOf(self, name)) throw fault("L4020", `the method ${name} is used as a value`);
  throw fault("L4014", `${describe(self)} has no member "${name}"`);
}

export function setMember(self: Value, key: Value, value: Value, context: Context): void {
  const name = toIndexOrName(key, context);
  if (name === "__proto__") throw fault("L1028");
  if (isRecord(self)) {
    assertWritable(self, context);
    return setField(self, String(name), value, context);
  }
  if (!Array.isArray(self) || (typeof name === "string" && name !== "length")) {
    throw fault(isNullish(self) ? "L4010" : "L4014", `cannot set "${name}" on ${describe(self)}`);
  }
  assertWritable(self, context);
  if (typeof name === "string") {
    if (typeof value !== "number" || !isWithin(value, self)) throw fault("L4017");
    self.length = value;
    return;
  }
  if (!isWithin(name, self)) throw fault("L4019", `cannot set index ${name} of an array of length ${self.length}`);
  if (name === self.length) context.meter.allocateElements(1, self.length);
  self[name] = value;
}

/** Includes `length` itself: an assignment may append one element, but never leave a hole. */
const isWithin = (index: number, { length }: Value[]): boolean =>
  Number.isInteger(index) && index >= 0 && index <= length;
