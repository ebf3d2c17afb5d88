/** Checks what agents, people and endpoints answer. */
import { type Json, MAX_DEPTH, nonJsonPath } from "../../../core/contract/canonical.ts";
import { fieldType, isObject } from "../../../core/contract/json.ts";
import { CODES, type Code } from "../codes.ts";
import { truncate } from "../diagnostics.ts";
import { AnswerFields } from "../library/signatures.ts";
import { LIMITS } from "../limits.ts";
import { REVISION } from "../pins.ts";
import { Halt } from "../runtime/meter.ts";
import type { AnswerSchema, EffectOutcome, EffectRequest, JsonRecord, StepError, Thrown } from "../types.ts";

/** An effect's success or failure. `refused` is neither: it means that this host cannot perform the effect. */
export type Completion = Exclude<EffectOutcome, { status: "refused" }>;

export function failure(
  code: Code,
  message: string = CODES[code][0],
  kind = "runtime",
): Extract<Completion, { status: "failed" }> {
  return { status: "failed", error: { code, kind, message: truncate(message) } };
}

/** The fields of a child's error (L4103) that describe the child's own error. */
export function childErrorFields(run: string, code?: string, thrown?: Thrown): Pick<StepError, "detail" | "cause"> {
  return {
    detail: { run, ...(code !== undefined && { code }), ...(thrown?.incomplete === true && { incomplete: true }) },
    ...(thrown && { cause: thrown.value }),
  };
}

/**
 * What the answer to a checkpoint must match. The standard language checks nothing, and a run from before revision 3 only
 * a schema that has the form of an `ask`'s.
 */
export function answerFormOf(
  { standard, input }: EffectRequest<"checkpoint">,
  revision: number = REVISION,
): { readonly schema?: AnswerSchema; readonly jsonSchema?: JsonRecord } {
  if (standard || input.schema === undefined) return {};
  const schema = AnswerFields.safeParse(input.schema).data;
  if (schema !== undefined) return { schema };
  return revision >= 3 ? { jsonSchema: input.schema } : {};
}

/** Returns why a value does not match a schema, or undefined if it does. Extra fields are allowed. */
export function schemaMismatch(schema: AnswerSchema, value: unknown): string | undefined {
  if (!isObject(value)) return `expected a record with the fields ${Object.keys(schema).join(", ")}`;
  for (const [field, type] of Object.entries(schema)) {
    if (!Object.hasOwn(value, field)) return `the field "${field}" is missing`;
    if (fieldType(value[field]) !== type)
      return `the field "${field}" must be of type ${type}, not ${fieldType(value[field])}`;
  }
  return undefined;
}

/** Fails the step if its outcome could not be replayed, and halts the run if it is too large to record. */
export function recordable(outcome: Completion, step: string): Completion {
  const value: Json = outcome.status === "ok" ? outcome.result : outcome.error;
  // The last argument is a starting depth, chosen so that `LIMITS.valueDepth` applies instead of `MAX_DEPTH`.
  const invalid = nonJsonPath(value, "result", MAX_DEPTH - LIMITS.valueDepth + 1);
  if (invalid !== undefined) return failure("L3041", `${invalid} is not JSON, or is nested too deeply`);
  if (Buffer.byteLength(JSON.stringify(value)) <= LIMITS.valueBytes) return outcome;
  throw new Halt("L5006", `the result of ${step} is larger than ${LIMITS.valueBytes / 1024} KiB`, { step });
}
