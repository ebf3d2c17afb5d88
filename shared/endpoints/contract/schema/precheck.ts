/**
 * Checks a value against a published schema in advance. A value that is too large to check within the work budget
 * passes here, because the endpoint validates it too.
 */
import { CotalError } from "../../../core/contract/errors.ts";
import type { CompiledSchema, Problem } from "./compile.ts";

export function precheck(schema: CompiledSchema, value: unknown): readonly Problem[] {
  try {
    return schema.check(value);
  } catch (thrown) {
    if (thrown instanceof CotalError) return [];
    throw thrown;
  }
}

/** Replaces missing arguments with `{}` if the schema accepts that but not `null`. */
export function orEmptyObject(schema: CompiledSchema, args: unknown): unknown {
  if (args !== undefined && args !== null) return args;
  return precheck(schema, null).length > 0 && precheck(schema, {}).length === 0 ? {} : args;
}
