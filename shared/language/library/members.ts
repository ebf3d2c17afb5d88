/** Implements `a.b` and `a[b]`: a record's own fields, and other values' indexes, length and built-in methods. */
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  Fn,
  Instance,
  type Value,
  assertWritable,
  describe,
  errorTypeOf,
  fault,
  fieldsOf,
  isExtended,
  isNullish,
  isPrimitive,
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

/** Returns what `self[key](...)` calls. */
export const getMethod = (self: Value, key: Value, context: Context): Value =>
  methodOf(self, key) ?? getMember(self, key, context);

/** The name of every built-in method, of any type. */
export const METHOD_NAMES: ReadonlySet<string> = new Set(
  [ARRAY_METHODS, STRING_METHODS, NUMBER_METHODS].flatMap((methods) => Object.keys(methods)),
);

/** The members of a global such as `Math` or `Array`, or undefined if the value is not such a global. */
export function staticNamesOf(value: Value): string[] | undefined {
  const members = value instanceof Fn ? value.traits?.members : value;
  return isRecord(members) ? Object.getOwnPropertyNames(members) : undefined;
}

/** Implements `key in self`. */
export function hasMember(key: Value, self: Value, context: Context): boolean {
  if (isPrimitive(self)) throw fault("L4016", `cannot use \`in\` on ${describe(self)}`);
  const name = toText(key, context);
  return Object.hasOwn(fieldsOf(self, context), name) || getMethod(self, name, context) !== undefined;
}

/** Implements `delete self[key]`. */
export function deleteMember(self: Value, key: Value, context: Context): true {
  const name = toText(key, context);
  if (!isRecord(self)) {
    const advice = Array.isArray(self) ? "; use `splice`" : self instanceof Instance ? "; use its methods" : "";
    throw fault(isNullish(self) ? "L4010" : "L4014", `cannot delete "${name}" of ${describe(self)}${advice}`);
  }
  if (!Object.hasOwn(self, name)) return true;
  assertWritable(self, context);
  delete self[name];
  return true;
}

/** The keys that `for...in` and `Object.keys` list. */
export function keysOf(self: Value, context: Context): string[] {
  // An index becomes a new string.
  if (typeof self === "string" || Array.isArray(self)) context.meter.allocate(self.length * SIZE.element * 2);
  const keys = Object.keys(fieldsOf(self, context));
  context.meter.read(keys.length * SIZE.field);
  return keys;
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
    if (Object.hasOwn(self, field)) return self[field];
    return field === "name" && isExtended(context) ? errorTypeOf(self) : undefined;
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
