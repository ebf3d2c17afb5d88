/** The operators whose meaning depends on the kinds of values: calls, `new`, `instanceof`, `==` and `+`. */
import { type Eventual, after } from "./eventual.ts";
import {
  type Context,
  Fn,
  type Native,
  type Primitive,
  type Value,
  arrayText,
  callable,
  callbackOf,
  describe,
  equals,
  fault,
  fieldOrMethod,
  isExtended,
  isNullish,
  isPrimitive,
  isRecord,
  primitive,
  unsupported,
} from "./values.ts";
import { paced } from "./work.ts";

/** One statement can chain many expensive calls, so each may have to let other runs go first. */
const inTurn = (call: Native, args: Value[], context: Context): Eventual<Value> =>
  context.meter.isDue() ? context.meter.pause("last").then(() => call(args, context)) : call(args, context);

/** Makes a call that the program wrote. `name` is the callee's text, for errors. */
export function invoke(target: Value, name: string, args: Value[], context: Context): Eventual<Value> {
  const { call, traits } = callable(target, name);
  const max = traits?.maxArguments ?? Infinity;
  if (args.length > max && !context.legacy && args.slice(max).some((arg) => arg !== undefined)) {
    throw fault("L4016", `${name} takes at most ${max} argument${max === 1 ? "" : "s"}, not ${args.length}`);
  }
  return inTurn(call, args, context);
}

export function construct(target: Value, name: string, args: Value[], context: Context): Eventual<Value> {
  const create = target instanceof Fn ? target.traits?.construct : undefined;
  if (create === undefined)
    throw (target instanceof Fn ? unsupported : fault)("L4011", `${name} cannot be used with \`new\``);
  return inTurn(create, args, context);
}

export function instanceOf(value: Value, type: Value): boolean {
  if (type instanceof Fn) return type.traits?.hasInstance?.(value) ?? false;
  throw fault("L4011", `the right side of \`instanceof\` is ${describe(type)}, not a constructor`);
}

/** Calls a record's own `valueOf` or `toString`, as a conversion in JavaScript does. Returns any other value as it is. */
export function applyConversion(value: Value, hint: "string" | "number", context: Context): Eventual<Value> {
  // Earlier runs convert an array later, without pauses and for a slightly lower charge.
  if (Array.isArray(value) && isExtended(context) && context.revision >= 2)
    return paced(arrayText(value, context), context);
  if (!isRecord(value) || !isExtended(context)) return value;
  const call = (name: string): Eventual<Value> => {
    const method = fieldOrMethod(value, name);
    return method instanceof Fn ? callbackOf(method, name, value)([], context) : value;
  };
  return after(hint === "number" ? call("valueOf") : value, (result) =>
    isPrimitive(result) ? result : after(call("toString"), (text) => (isPrimitive(text) ? text : value)),
  );
}

/** Converts an operand of `+` or `==`. A string is not read yet. */
export const toOperand = (value: Value, context: Context): Primitive =>
  isPrimitive(value) ? value : primitive(value, context, "string");

export function looseEquals(left: Value, right: Value, context: Context): boolean {
  if (isNullish(left) || isNullish(right)) return isNullish(left) && isNullish(right);
  if (!isPrimitive(left) && !isPrimitive(right)) return left === right;
  const [a, b] = [toOperand(left, context), toOperand(right, context)];
  if (typeof a === typeof b) return equals(a, b, context);
  return Number(primitive(a, context)) === Number(primitive(b, context));
}

export function add(left: Value, right: Value, context: Context): Value {
  if (typeof left === "number" && typeof right === "number") return left + right;
  const [a, b] = [toOperand(left, context), toOperand(right, context)];
  return typeof a === "string" || typeof b === "string" ? concatenate([a, b], context) : Number(a) + Number(b);
}

/** Joins the parts of a sum or a template without copying them, so that appending to a long text is cheap. */
export function concatenate(parts: readonly Primitive[], context: Context): string {
  const texts = parts.map(String);
  const length = texts.reduce((total, text) => total + text.length, 0);
  if (context.legacy) context.meter.allocateString(length);
  else context.meter.allocateConcatenation(length, texts.length);
  return texts.reduce((result, text) => result + text, "");
}
