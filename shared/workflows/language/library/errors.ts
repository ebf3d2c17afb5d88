/** `Error` and its kinds. An error is a record whose `message` and `cause`, as in JavaScript, are not enumerable. */
import { after } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  type Context,
  type Fn,
  type Native,
  type Value,
  type ValueRecord,
  created,
  elementsOf,
  errorTypeOf,
  isRecord,
  markAsError,
  toText,
} from "../runtime/values.ts";
import { registerType } from "./native.ts";

const TYPES = "Error AggregateError EvalError RangeError ReferenceError SyntaxError TypeError URIError".split(" ");

/** `fields` are not enumerable. An `AggregateError` has `errors` among them. */
export function createError(type: string, fields: ValueRecord, context: Context): ValueRecord {
  const error = markAsError(created({}, context), type);
  for (const [key, value] of Object.entries(fields)) {
    context.meter.allocate(SIZE.field);
    Object.defineProperty(error, key, { value, writable: true, configurable: true });
  }
  return error;
}

function errorConstructor(type: string): Fn {
  const construct: Native = (args, context) => {
    const isAggregate = type === "AggregateError";
    const [message = "", options] = args.slice(isAggregate ? 1 : 0);
    const fields: ValueRecord = { message: toText(message, context) };
    if (isRecord(options) && Object.hasOwn(options, "cause")) fields["cause"] = options["cause"];
    if (!isAggregate) return createError(type, fields, context);
    return after(elementsOf(args[0], context), (errors) =>
      createError(type, { ...fields, errors: created([...errors], context) }, context),
    );
  };
  const hasInstance = (value: Value): boolean =>
    type === "Error" ? errorTypeOf(value) !== undefined : errorTypeOf(value) === type;
  return registerType(type, construct, { construct, hasInstance, members: {} });
}

export const ERRORS: ValueRecord = Object.fromEntries(TYPES.map((type) => [type, errorConstructor(type)]));
