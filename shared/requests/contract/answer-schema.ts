/** The schema of a structured answer, to a request or to a workflow's `ask`. */
import { z } from "zod";
import { fieldType, isObject } from "../../core/contract/json.ts";

export const MAX_FIELDS = 64;
export const MAX_FIELD_NAME_LENGTH = 128;

export const AnswerSchema = z
  .record(z.string().max(MAX_FIELD_NAME_LENGTH), z.enum(["string", "number", "boolean", "array", "record", "null"]))
  .refine((fields) => Object.keys(fields).length <= MAX_FIELDS, `at most ${MAX_FIELDS} fields are allowed`);
/** The type of each field that an answer must have, as in `{ category: "string", urgent: "boolean" }`. */
export type AnswerSchema = Readonly<z.infer<typeof AnswerSchema>>;

export const AnswerJsonSchema = z.record(z.string(), z.unknown());
/** A JSON Schema (2020-12) of an object, such as the result of Zod's `toJSONSchema` or Pydantic's `model_json_schema`. */
export type AnswerJsonSchema = { readonly [keyword: string]: unknown };

/** Names the JSON Schema in the `_meta` of an ACP prompt, and in the metadata of an A2A message. */
export const JSON_SCHEMA_KEY = "ai.cotal.jsonSchema";

/**
 * What an answer must look like. If there is a `jsonSchema`, only that decides. `schema` then has its required fields,
 * as far as they have one type, for agents that know no JSON Schema.
 */
export type AnswerForm = {
  readonly schema?: Readonly<Record<string, string>> | undefined;
  readonly jsonSchema?: AnswerJsonSchema | undefined;
};

/** The agent may have given a number where Cotal has found a string, because it keeps a large integer's digits so. */
export function withLargeIntegerHint(mismatch: string, answer: unknown): string {
  const mayBeCause = /must be (?:number|integer)/.test(mismatch) && /"-?\d{16,}"/.test(JSON.stringify(answer));
  return mayBeCause ? `${mismatch} (an integer beyond 2^53 - 1 is read as a string, to keep its digits)` : mismatch;
}

/** Names each field that is missing or has the wrong type. Returns undefined for a valid answer. */
export function schemaMismatch(answer: unknown, schema: Readonly<Record<string, string>>): string | undefined {
  if (!isObject(answer)) return "the answer is not an object";
  const problems = Object.entries(schema).flatMap(([field, type]) => {
    if (!Object.hasOwn(answer, field)) return [`field ${field} is missing`];
    return fieldType(answer[field]) === type ? [] : [`field ${field} must be ${type}, not ${fieldType(answer[field])}`];
  });
  return problems.length === 0 ? undefined : problems.join("; ");
}
