/** Operators. They behave as in JavaScript, except that converting a plain record or a function throws L4018. */
import { type Eventual, after } from "../runtime/eventual.ts";
import { add, applyConversion, instanceOf, looseEquals } from "../runtime/operators.ts";
import {
  type Context,
  Fn,
  type Value,
  equals,
  isNullish,
  isPrimitive,
  primitive,
  toNumber,
} from "../runtime/values.ts";
import { containsMember } from "./classes.ts";

type Unary = (value: Value, context: Context) => Eventual<Value>;
type Binary = (left: Value, right: Value, context: Context) => Eventual<Value>;

/** First calls the operands' own conversion methods, which may have to wait. */
function converting(operate: Binary): Binary {
  return (left, right, context) =>
    isPrimitive(left) && isPrimitive(right)
      ? operate(left, right, context)
      : after(applyConversion(left, "number", context), (a) =>
          after(applyConversion(right, "number", context), (b) => operate(a, b, context)),
        );
}

const onNumber =
  (operation: (value: number) => number): Unary =>
  (value, context) =>
    after(applyConversion(value, "number", context), (converted) => operation(toNumber(converted, context)));

/** JavaScript's own operator converts the primitives, so the casts only satisfy the type checker. */
function onPrimitives(operation: (left: number, right: number) => Value): Binary {
  return converting((left, right, context) =>
    operation(primitive(left, context) as number, primitive(right, context) as number),
  );
}

export const UNARY: Readonly<Record<string, Unary>> = {
  "!": (value) => !value,
  "-": onNumber((value) => -value),
  "+": onNumber((value) => value),
  "~": onNumber((value) => ~value),
  void: () => undefined,
  typeof: (value) => (value instanceof Fn ? "function" : typeof value),
};

export const BINARY: Readonly<Record<string, Binary>> = {
  "===": equals,
  "!==": (left, right, context) => !equals(left, right, context),
  "==": looseEquals,
  "!=": (left, right, context) => !looseEquals(left, right, context),
  in: containsMember,
  instanceof: instanceOf,
  "+": converting(add),
  "<": onPrimitives((a, b) => a < b),
  "<=": onPrimitives((a, b) => a <= b),
  ">": onPrimitives((a, b) => a > b),
  ">=": onPrimitives((a, b) => a >= b),
  "-": onPrimitives((a, b) => a - b),
  "*": onPrimitives((a, b) => a * b),
  "/": onPrimitives((a, b) => a / b),
  "%": onPrimitives((a, b) => a % b),
  "**": onPrimitives((a, b) => a ** b),
  "&": onPrimitives((a, b) => a & b),
  "|": onPrimitives((a, b) => a | b),
  "^": onPrimitives((a, b) => a ^ b),
  "<<": onPrimitives((a, b) => a << b),
  ">>": onPrimitives((a, b) => a >> b),
  ">>>": onPrimitives((a, b) => a >>> b),
};

/** Whether a logical operator evaluates its right operand, given the left one. */
export const EVALUATES_RIGHT_OPERAND: Readonly<Record<string, (left: Value) => boolean>> = {
  "&&": Boolean,
  "||": (left) => !left,
  "??": isNullish,
};

export function operatorFrom<T>(table: Readonly<Record<string, T>>, operator: string): T {
  const found = table[operator];
  if (found === undefined) throw new Error(`cannot compile the operator ${operator}`);
  return found;
}
