/** Parses the arguments of a step or event at run time, before anything is recorded. */
import type { Json } from "../../../core/contract/canonical.ts";
import { DURATION_HINT, durationsIn, hasElapsed } from "../library/duration.ts";
import {
  type Field,
  type Signature,
  describeBoth,
  describeInvalid,
  describeUnknown,
  fieldCode,
  signatureFor,
} from "../library/signatures.ts";
import { NAME_HINT, isReleasedName } from "../library/step-name.ts";
import { toJson } from "../runtime/data.ts";
import {
  type Context,
  Fn,
  type Value,
  type ValueRecord,
  describe,
  fault,
  getterOf,
  isRecord,
  readField,
  withoutGetters,
} from "../runtime/values.ts";
import { type Work, awaited } from "../runtime/work.ts";
import type { JsonRecord } from "../types.ts";

export type Arguments = {
  /** The `name` argument, or empty if there is none. */
  name: string;
  /** The other arguments that are JSON data. They form the step's input. */
  readonly input: JsonRecord;
  /** The functions and `fanOut` items, which stay inside the program. */
  readonly local: ValueRecord;
};

export const argumentCount = ({ params, options }: Signature): number => params.length + Math.min(options.size, 1);

export function describeExtra(callee: string, signature: Signature): string {
  const names = [...signature.params.map(([key]) => key), ...(signature.options.size > 0 ? ["options"] : [])];
  return `there are more arguments than ${callee}(${names.join(", ")}) takes`;
}

function hasExtraArguments(signature: Signature, args: Value[]): boolean {
  const [item, index, list] = args;
  // In `names.map(channel)`, the index and the array do not come from the author.
  if (typeof index === "number" && Array.isArray(list) && list[index] === item) return false;
  return args.slice(argumentCount(signature)).some((value) => value !== undefined);
}

/** Whether earlier releases threw for this valid value. Their runs may have caught that error, and must do so again. */
function wasRefused(key: string, field: Field, value: Json): boolean {
  if (key === "name") return !field.required && !isReleasedName(value);
  return durationsIn(key, value).some((duration) => typeof duration === "number");
}

type Call = {
  readonly callee: string;
  readonly signature: Signature;
  readonly parsed: Arguments;
  readonly context: Context;
};

function* addArgument(
  { callee, signature, parsed, context }: Call,
  key: string,
  declared: Field,
  value: Value,
): Work<void> {
  const field = declared.formOf?.(isRecord(value) ? withoutGetters(value) : value) ?? declared;
  if (value === undefined) throw fault(fieldCode(signature, key, field, true), `${callee} needs \`${key}\``);
  // Without a schema, the value is local. If such a field has an error `code`, the value must be a function.
  if (field.schema === undefined) {
    if (field.code && !(value instanceof Fn)) throw fault(field.code, `\`${key}\` must be a function`);
    parsed.local[key] = value;
    return;
  }
  const json = yield* toJson(value, key, context);
  if (context.legacy && wasRefused(key, field, json))
    throw fault(
      fieldCode(signature, key, field, false),
      `invalid ${key}: ${key === "name" ? NAME_HINT : DURATION_HINT}`,
    );
  const result = field.schema.safeParse(context.revision >= 2 && hasElapsed(key, json) ? 0 : json);
  if (!result.success) throw fault(fieldCode(signature, key, field, false), describeInvalid(key, result.error));
  const problem = context.revision >= 3 ? field.problemOf?.(json) : undefined;
  if (problem !== undefined) throw fault(fieldCode(signature, key, field, false), `invalid ${key}: ${problem}`);
  if (key === "name") parsed.name = result.data as string;
  else parsed.input[key] = result.data as Json;
}

export function* parseArguments(callee: string, base: Signature, args: Value[], context: Context): Work<Arguments> {
  const signature = signatureFor(base, context);
  if (!context.legacy && hasExtraArguments(signature, args)) throw fault("L4016", describeExtra(callee, signature));
  const parsed: Arguments = { name: "", input: {}, local: {} };
  const call = { callee, signature, parsed, context };
  for (const [index, [key, field]] of signature.params.entries()) yield* addArgument(call, key, field, args[index]);
  if (signature.options.size === 0) return parsed;
  const options = args[signature.params.length] ?? {};
  if (!isRecord(options)) throw fault("L3011", `the options of ${callee} must be a record, not ${describe(options)}`);
  for (const key of Object.keys(options)) {
    if (!signature.options.has(key)) throw fault("L3011", describeUnknown(key, signature));
    if (context.standard && options[key] === undefined) throw fault("L3041", `${key} is undefined, which is not JSON`);
  }
  for (const [key, field] of signature.options) {
    const value = getterOf(options, key) ? yield* awaited(readField(options, key, context)) : options[key];
    if (field.or !== undefined && (getterOf(options, field.or) || options[field.or] !== undefined)) {
      if (value !== undefined) throw fault("L3011", describeBoth(key, field.or));
    } else if (field.required || value !== undefined) yield* addArgument(call, key, field, value);
  }
  return parsed;
}
