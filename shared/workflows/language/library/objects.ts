/** `Object`, `Array` and `structuredClone`. */
import { LIMITS } from "../limits.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  Fn,
  Instance,
  type Native,
  type Value,
  type ValueRecord,
  appendAll,
  assertWritable,
  callbackOf,
  created,
  describe,
  equals,
  errorTypeOf,
  fault,
  fieldOrMethod,
  fieldsOf,
  frozenByProgram,
  isNullish,
  isPrimitive,
  isRecord,
  readField,
  recordOf,
  setField,
  toNumber,
  toText,
  tooDeep,
  unsupported,
} from "../runtime/values.ts";
import { type Work, awaited, each, paced } from "../runtime/work.ts";
import { Collection, asEntry, createCollection, forEachOf, groupBy } from "./collections.ts";
import { DateValue } from "./dates.ts";
import { createError } from "./errors.ts";
import { type SelectField, hasOwnMember, keysOf, listFields, setMember } from "./members.ts";
import { bare, defineType, toFunction, wrongType } from "./native.ts";
import { RegExpValue, createRegExp } from "./regexps.ts";

function present(value: Value): Value {
  if (isNullish(value)) throw wrongType("an object", value);
  return value;
}

function listing(select?: SelectField): Native {
  return ([source], context) =>
    listFields(fieldsOf(present(source), context), keysOf(source, context), context, select);
}

function fromEntries([entries]: Value[], context: Context): Eventual<ValueRecord> {
  const record = created({}, context);
  const done = forEachOf(entries, context, (entry) =>
    setField(record, toText(asEntry(entry)[0], context), asEntry(entry)[1], context),
  );
  return after(done, () => record);
}

function* assign([target, ...sources]: Value[], context: Context): Work<Value> {
  if (isPrimitive(target)) throw wrongType("a record", target, isNullish(target) ? fault : unsupported);
  for (const source of sources) {
    const fields = fieldsOf(source, context);
    for (const key of keysOf(source, context)) {
      setMember(target, key, yield* awaited(readField(fields, key, context)), context);
      yield;
    }
    yield;
  }
  return target;
}

/** Freezing has no effect on a primitive, or on the contents of a `Set`, `Map` or `Date`. */
function freeze([value]: Value[], context: Context): Value {
  if ((!isRecord(value) && !Array.isArray(value)) || !Object.isExtensible(value)) return value;
  assertWritable(value, context);
  keysOf(value, context);
  frozenByProgram.add(Object.freeze(value));
  return value;
}

function emptyRecord([value]: Value[], context: Context): Value {
  if (isNullish(value)) return created({}, context);
  if (isPrimitive(value)) throw wrongType("an object", value, unsupported);
  return value;
}

const OBJECT = defineType("Object", {
  call: emptyRecord,
  construct: emptyRecord,
  hasInstance: (value) => !isPrimitive(value),
  members: {
    keys: listing(),
    values: listing((_key, value) => value),
    entries: listing((key, value, context) => created([key, value], context)),
    fromEntries,
    assign: (args, context) => paced(assign(args, context), context),
    freeze,
    isFrozen: ([value]) => {
      if (value instanceof Instance || value instanceof Fn) throw wrongType("a record or an array", value, unsupported);
      return !Object.isExtensible(value);
    },
    hasOwn: ([value, key], context) => hasOwnMember(present(value), key, context),
    is: ([a, b], context) => (typeof a === "string" ? equals(a, b, context) : Object.is(a, b)),
    groupBy: (args, context) =>
      after(groupBy(args, context, toText), (groups) => after(fromEntries([groups], context), bare)),
    create: ([prototype, fields], context) => {
      if (prototype === null && fields === undefined) return bare(created({}, context));
      throw unsupported("L4016", "records have no prototype, so only `Object.create(null)` is supported");
    },
  },
});

/** Returns an array of holes. */
function arrayOfLength(length: number, context: Context): Value[] {
  if (length !== length >>> 0) throw fault("L4016", `${length} is not a valid array length`, "RangeError");
  context.meter.allocateElements(length);
  return Object.assign(created<Value[]>([], context), { length });
}

const newArray: Native = (args, context) =>
  args.length === 1 && typeof args[0] === "number" ? arrayOfLength(args[0], context) : created([...args], context);

function from([source, callback, thisArg]: Value[], context: Context): Eventual<Value> {
  const map = callback === undefined ? undefined : callbackOf(callback, "the callback", thisArg);
  const result = created<Value[]>([], context);
  const add = (item: Value, index: number): Eventual<undefined> =>
    after(map ? map([item, index], context) : item, (mapped) => appendAll(result, [mapped], context));
  if (typeof source === "number" || typeof source === "boolean" || source instanceof Fn)
    throw wrongType("a list, or a record with a `length`", source, unsupported);
  if (!isRecord(source)) return after(forEachOf(source, context, add), () => result);
  const length = Math.max(0, Math.trunc(toNumber(fieldOrMethod(source, "length"), context)) || 0);
  // Above the limit, `allocateElements` throws.
  if (length > LIMITS.arrayLength) context.meter.allocateElements(length);
  return after(
    each({ length }, context, (index) => add(source[index], index)),
    () => result,
  );
}

const ARRAY = defineType("Array", {
  call: newArray,
  construct: newArray,
  hasInstance: Array.isArray,
  members: { from, isArray: ([value]) => Array.isArray(value), of: (args, context) => created([...args], context) },
});

/** Returns a copy of the value without its members. */
function emptyCopy(value: Value & object, context: Context): Value & object {
  if (Array.isArray(value)) return arrayOfLength(value.length, context);
  if (value instanceof Collection) return createCollection(value.kind, context);
  if (value instanceof DateValue) return created(new DateValue(value.time), context);
  if (value instanceof RegExpValue) return createRegExp(value.source, value.flags, context);
  if (!isRecord(value)) throw fault("L4016", `cannot clone ${describe(value)}`, "DataCloneError");
  const type = errorTypeOf(value);
  if (type === undefined) return recordOf({}, context);
  return createError(type, { message: value["message"], ...("cause" in value && { cause: undefined }) }, context);
}

function structuredClone(args: Value[], context: Context): Eventual<Value> {
  if (args.length === 0 || args[1] !== undefined)
    throw (args.length === 0 ? fault : unsupported)("L4016", "structuredClone takes one argument");
  const copies = new Map<Value, Value>();
  function* clone(value: Value, depth: number): Work<Value> {
    yield;
    context.meter.read(SIZE.field);
    if (isPrimitive(value)) return value;
    if (copies.has(value)) return copies.get(value);
    if (depth > LIMITS.valueDepth) throw tooDeep("the value");
    const copy = emptyCopy(value, context);
    copies.set(value, copy);
    if (value instanceof Collection) {
      for (const [key, member] of value.entries) {
        (copy as Collection).set(yield* clone(key, depth + 1), yield* clone(member, depth + 1), context);
      }
    } else if (!(value instanceof Instance)) {
      // As in JavaScript, an error loses its other fields.
      for (const key of errorTypeOf(value) ? Object.getOwnPropertyNames(copy) : Object.keys(value)) {
        const member = yield* clone(yield* awaited(readField(value as ValueRecord, key, context)), depth + 1);
        if (isRecord(copy)) setField(copy, key, member, context);
        else (copy as unknown as ValueRecord)[key] = member;
      }
    }
    return copy;
  }
  return paced(clone(args[0], 0), context);
}

export const OBJECT_GLOBALS: ValueRecord = {
  Object: OBJECT,
  Array: ARRAY,
  structuredClone: toFunction(structuredClone),
};
