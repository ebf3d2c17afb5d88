/** Parses the arguments of a step or event at run time, before anything is recorded. */
import type { Json } from "../../protocol/base/canonical.ts";
import { type Field, type Signature, describeInvalid, describeUnknown, fieldCode } from "../library/signatures.ts";
import { toJson } from "../runtime/data.ts";
import { type Context, Fn, type Value, type ValueRecord, describe, fault, isRecord } from "../runtime/values.ts";
import type { JsonRecord } from "../types.ts";

export type Arguments = {
  /** The `name` argument, or empty if there is none. */
  name: string;
  /** The other arguments that are JSON data. They form the step's input. */
  readonly input: JsonRecord;
  /** The functions and `fanOut` items, which stay inside the program. */
  readonly local: ValueRecord;
};

export function parseArguments(callee: string, signature: Signature, args: Value[], context: Context): Arguments {
  const parsed: Arguments = { name: "", input: {}, local: {} };
  const addArgument = (key: string, field: Field, value: Value): void => {
    if (value === undefined) throw fault(fieldCode(signature, key, field, true), `${callee} needs \`${key}\``);
    // Without a schema, the value is local. If such a field has an error `code`, the value must be a function.
    if (field.schema === undefined) {
      if (field.code && !(value instanceof Fn)) throw fault(field.code, `\`${key}\` must be a function`);
      parsed.local[key] = value;
      return;
    }
    const result = field.schema.safeParse(toJson(value, key, context));
    if (!result.success) throw fault(fieldCode(signature, key, field, false), describeInvalid(key, result.error));
    if (key === "name") parsed.name = result.data as string;
    else parsed.input[key] = result.data as Json;
  };
  signature.params.forEach(([key, field], index) => addArgument(key, field, args[index]));
  if (signature.options.size === 0) return parsed;
  const options = args[signature.params.length] ?? {};
  if (!isRecord(options)) throw fault("L3011", `the options of ${callee} must be a record, not ${describe(options)}`);
  for (const key of Object.keys(options)) {
    if (!signature.options.has(key)) throw fault("L3011", describeUnknown(key, signature));
  }
  signature.options.forEach((field, key) => {
    if (field.required || options[key] !== undefined) addArgument(key, field, options[key]);
  });
  return parsed;
}
