/**
 * Implements `a.b`, `a[b]`, `in` and `delete`: a record's own fields, and other values' indexes, properties and
 * built-in methods.
 */
import { type Eventual, after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  Fn,
  Instance,
  type Value,
  type ValueRecord,
  assertWritable,
  created,
  describe,
  errorTypeOf,
  fault,
  fieldsOf,
  getterOf,
  getters,
  isExtended,
  isNullish,
  isPrimitive,
  isRecord,
  readField,
  setField,
  toText,
  unsupported,
  withFix,
} from "../runtime/values.ts";
import { each } from "../runtime/work.ts";
import { adviceForMethod } from "../syntax/advice.ts";
import { ARRAY_METHODS, EXTENDED_ARRAY_METHODS } from "./arrays.ts";
import { MAP_METHODS, SET_METHODS } from "./collections.ts";
import { DATE_METHODS } from "./dates.ts";
import { ITERATOR_METHODS } from "./iterators.ts";
import { type Methods, TYPES, bareRecords } from "./native.ts";
import { BOOLEAN_METHODS, EXTENDED_NUMBER_METHODS, NUMBER_METHODS } from "./numbers.ts";
import { REGEXP_METHODS, RegExpValue, assignLastIndex } from "./regexps.ts";
import { SORTING_METHODS } from "./sorting.ts";
import { EXTENDED_STRING_METHODS, STRING_METHODS, toExplicitText } from "./strings.ts";
import { PARAMS_METHODS, URL_METHODS, UrlValue, isUrlPart } from "./urls.ts";

type Kind = Instance["kind"] | "array" | "string" | "number" | "boolean" | "record" | "function";

function kindOf(value: NonNullable<Value>): Kind {
  if (typeof value !== "object") return typeof value as Kind;
  if (Array.isArray(value)) return "array";
  if (value instanceof Instance) return value.kind;
  return value instanceof Fn ? "function" : "record";
}

const RECORD_METHODS: Methods<ValueRecord> = {
  hasOwnProperty: (self: ValueRecord, [key]: Value[], context: Context) => hasOwnMember(self, key, context),
  toString: (self: ValueRecord, _args: Value[], context: Context) => toExplicitText(self, context),
};

const STANDARD_METHODS: Partial<Record<Kind, Methods<never>>> = {
  array: ARRAY_METHODS,
  string: STRING_METHODS,
  number: NUMBER_METHODS,
};

/** The methods of each kind of value in an extended run. */
export const METHODS: Readonly<Record<Kind, Methods<never>>> = {
  array: { ...EXTENDED_ARRAY_METHODS, ...SORTING_METHODS },
  string: EXTENDED_STRING_METHODS,
  number: EXTENDED_NUMBER_METHODS,
  boolean: BOOLEAN_METHODS,
  record: RECORD_METHODS,
  function: {},
  Set: SET_METHODS,
  Map: MAP_METHODS,
  Date: DATE_METHODS,
  RegExp: REGEXP_METHODS,
  Iterator: ITERATOR_METHODS,
  URL: URL_METHODS,
  URLSearchParams: PARAMS_METHODS,
};

const namesIn = (tables: Partial<Record<Kind, Methods<never>>>): ReadonlySet<string> =>
  new Set(Object.values(tables).flatMap((methods) => Object.keys(methods)));

/** The name of every built-in method, of any kind of value. */
export const METHOD_NAMES = namesIn(METHODS);
export const STANDARD_METHOD_NAMES = namesIn(STANDARD_METHODS);

/** What JavaScript would find on a value. Reading one of these that we lack is an error, and never `undefined`. */
const JAVASCRIPT_PROTOTYPES: Readonly<Record<Kind, object>> = {
  array: Array.prototype,
  string: String.prototype,
  number: Number.prototype,
  boolean: Boolean.prototype,
  record: Object.prototype,
  function: Function.prototype,
  Set: Set.prototype,
  Map: Map.prototype,
  Date: Date.prototype,
  RegExp: RegExp.prototype,
  Iterator: Object.getPrototypeOf([].keys()) as object,
  URL: URL.prototype,
  URLSearchParams: URLSearchParams.prototype,
};

/** Returns the global that a value inherits as its `constructor` in JavaScript, if a workflow has it. */
export function constructorOf(self: Value, context: Context): Fn | undefined {
  if (isNullish(self) || !isExtended(context) || context.revision < 2) return undefined;
  if (isRecord(self) && (Object.hasOwn(self, "constructor") || bareRecords.has(self))) return undefined;
  const errorType = errorTypeOf(self);
  if (errorType !== undefined) return TYPES.get(errorType) ?? TYPES.get("Error");
  return kindOf(self) === "Iterator" ? undefined : TYPES.get(JAVASCRIPT_PROTOTYPES[kindOf(self)].constructor.name);
}

/** The members of a global such as `Math` or `Array`, or undefined if the value is not such a global. */
export function staticNamesOf(value: Value): string[] | undefined {
  const members = value instanceof Fn ? value.traits?.members : value;
  return isRecord(members) ? Object.getOwnPropertyNames(members) : undefined;
}

/** Returns a built-in method, bound to its receiver. Without a context, it finds only the standard language's. */
export function methodOf(self: Value, name: Value, context?: Context): Fn | undefined {
  if (typeof name !== "string" || isNullish(self)) return undefined;
  context?.meter.flatten(name);
  const kind = kindOf(self);
  // A run that was migrated to a newer program can have instances without being extended.
  const methods = self instanceof Instance || (context && isExtended(context)) ? METHODS[kind] : STANDARD_METHODS[kind];
  const method = methods && Object.hasOwn(methods, name) ? methods[name] : undefined;
  if (method === undefined || (kind === "record" && Object.hasOwn(self as ValueRecord, name))) return undefined;
  return new Fn((args, caller) => {
    if (typeof self === "string") caller.meter.flatten(self);
    return method(self as never, args, caller);
  });
}

/** Returns what `self[key](...)` calls. */
export function getMethod(self: Value, key: Value, context: Context): Eventual<Value> {
  const method = methodOf(self, key, context) ?? getMember(self, key, context);
  if (method === undefined && isExtended(context) && isRecord(self) && typeof key === "string")
    if (key in Object.prototype && !Object.hasOwn(self, key))
      throw unsupported("L4014", `a record has no method "${key}"`);
  return method;
}

/** Converts a key to a number if it is numeric, and otherwise to a string. */
function toIndexOrName(key: Value, context: Context): string | number {
  if (typeof key === "number" || key === "length") return key;
  const name = toText(key, context);
  return String(Number(name)) === name ? Number(name) : name;
}

/** Reads what an error inherits in JavaScript. Its stack has no frames, so that editing the program cannot change it. */
function errorMember(self: ValueRecord, name: string, context: Context): Value {
  const type = isExtended(context) ? errorTypeOf(self) : undefined;
  if (type === undefined || name === "name") return type;
  if (name === "constructor") throw unsupported("L4014", 'an error has no member "constructor"; use its `name`');
  return name === "stack" ? toText(self, context) : undefined;
}

function propertyOf(self: Value, name: string): Value {
  if (self instanceof Instance) return self.property?.(name);
  // The result of a search is an array with fields such as `index`.
  const fields = self instanceof Fn ? self.traits?.members : Array.isArray(self) ? self : undefined;
  return fields && Object.hasOwn(fields, name) ? (fields as ValueRecord)[name] : undefined;
}

export function getMember(self: Value, key: Value, context: Context): Eventual<Value> {
  if (isRecord(self)) {
    const field = toText(key, context);
    return Object.hasOwn(self, field) ? readField(self, field, context) : errorMember(self, field, context);
  }
  const name = toIndexOrName(key, context);
  if (isNullish(self)) throw fault("L4010", `cannot read "${name}" of ${self}`);
  if (typeof self === "string" || Array.isArray(self)) {
    if (name === "length") return self.length;
    if (typeof self === "string") context.meter.flatten(self);
    if (typeof name === "number") return self[name];
  }
  if (name === "name" && self instanceof Fn && self.traits?.name && context.revision >= 2) return self.traits.name;
  const property = propertyOf(self, String(name));
  if (property !== undefined) return property;
  if (methodOf(self, name, context)) throw unsupported("L4020", `the method ${name} is used as a value`);
  const isAbsent = !(self instanceof Fn && (self.traits?.members || name === "prototype"));
  if (isExtended(context) && isAbsent && !(name in JAVASCRIPT_PROTOTYPES[kindOf(self)])) return undefined;
  const error = unsupported("L4014", `${describe(self)} has no member "${name}"`);
  throw withFix(error, context.standard ? adviceForMethod(String(name), true) : undefined);
}

export function setMember(self: Value, key: Value, value: Value, context: Context): void {
  const name = toIndexOrName(key, context);
  if (name === "__proto__") throw context.standard ? fault("L4014", 'cannot set "__proto__"') : unsupported("L1028");
  if (isRecord(self)) {
    assertWritable(self, context);
    if (getterOf(self, String(name))) throw fault("L4014", "cannot set a member that has only a getter");
    return setField(self, String(name), value, context);
  }
  if (self instanceof RegExpValue && name === "lastIndex") return assignLastIndex(self, value, context);
  if (self instanceof UrlValue && isUrlPart(name)) return self.assign(name, value, context);
  if (!Array.isArray(self) || (typeof name === "string" && name !== "length")) {
    const raise = isPrimitive(self) ? fault : unsupported;
    throw raise(isNullish(self) ? "L4010" : "L4014", `cannot set "${name}" on ${describe(self)}`);
  }
  assertWritable(self, context);
  if (typeof name === "string") {
    if (typeof value !== "number" || !isWithin(value, self))
      throw (typeof value === "number" && value !== value >>> 0 ? fault : unsupported)("L4017");
    self.length = value;
    return;
  }
  if (!isWithin(name, self))
    throw unsupported("L4019", `cannot set index ${name} of an array of length ${self.length}`);
  if (name === self.length) context.meter.allocateElements(1, self.length);
  self[name] = value;
}

/** Includes `length` itself: an assignment may append one element, but never leave a hole. */
const isWithin = (index: number, { length }: Value[]): boolean =>
  Number.isInteger(index) && index >= 0 && index <= length;

export function hasOwnMember(self: Value, key: Value, context: Context): boolean {
  const name = toText(key, context);
  return Object.hasOwn(fieldsOf(self, context), name) || (self instanceof RegExpValue && name === "lastIndex");
}

/** Implements `key in self`. A record has only its own fields, and an error also its name and stack. */
export function hasMember(key: Value, self: Value, context: Context): boolean {
  if (isPrimitive(self)) throw fault("L4016", `cannot use \`in\` on ${describe(self)}`);
  const name = toText(key, context);
  if (hasOwnMember(self, name, context)) return true;
  return (isRecord(self) ? getMember : getMethod)(self, name, context) !== undefined;
}

/** Implements `delete self[key]`. */
export function deleteMember(self: Value, key: Value, context: Context): true {
  const name = toText(key, context);
  if (!isRecord(self)) {
    const advice = Array.isArray(self) ? "; use `splice`" : self instanceof Instance ? "; use its methods" : "";
    const raise = isNullish(self) ? fault : unsupported;
    throw raise(isNullish(self) ? "L4010" : "L4014", `cannot delete "${name}" of ${describe(self)}${advice}`);
  }
  if (!Object.hasOwn(self, name)) return true;
  assertWritable(self, context);
  getters.get(self)?.delete(name);
  delete self[name];
  return true;
}

/** Returns an array with what `select` makes of each of these fields. Without `select`, it lists the keys. */
export function listFields(
  fields: Readonly<ValueRecord>,
  keys: string[],
  context: Context,
  select?: SelectField,
): Eventual<Value> {
  if (select === undefined) return created(keys, context);
  const items: Value[] = [];
  const done = each(keys, context, (index) => {
    const key = keys[index] as string;
    return after(readField(fields, key, context), (value) => void items.push(select(key, value, context)));
  });
  return after(done, () => created(items, context));
}

export type SelectField = (key: string, value: Value, context: Context) => Value;

/** The keys that `for...in` and `Object.keys` list. */
export function keysOf(self: Value, context: Context): string[] {
  // An index becomes a new string.
  if (typeof self === "string" || Array.isArray(self)) context.meter.allocate(self.length * SIZE.element * 2);
  const keys = Object.keys(fieldsOf(self, context));
  context.meter.read(keys.length * SIZE.field);
  return keys;
}
