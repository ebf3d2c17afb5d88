/** Checks answers against a JSON Schema, with the validator and the limits of contracts. */
import { CotalError, ErrorCode, badRequest } from "../../core/contract/errors.ts";
import { isObject } from "../../core/contract/json.ts";
import { type SchemaClosure, schemaClosure } from "../../endpoints/contract/schema/closure.ts";
import type { Problem } from "../../endpoints/contract/schema/compile.ts";
import { createValidators } from "../../endpoints/contract/schema/validators.ts";
import { type AnswerForm, type AnswerJsonSchema, schemaMismatch } from "./answer-schema.ts";
import { MAX_CHOICES, alternativesOf, fieldTypesOf, resolved } from "./json-schema-fields.ts";

const validators = createValidators();

const isOverLimitOrInvalid = (thrown: unknown): thrown is CotalError =>
  thrown instanceof CotalError && thrown.code === ErrorCode.ContractInvalid;

/** Returns why the schema cannot be used, as far as that shows without compiling it. It takes linear time. */
export const jsonSchemaProblem = (jsonSchema: AnswerJsonSchema): string | undefined =>
  problemOf(jsonSchema, () => undefined);

/** Throws `bad-request` unless answers can be checked against the schema. */
export function assertUsableJsonSchema(jsonSchema: AnswerJsonSchema): void {
  const problem = problemOf(jsonSchema, (closure) => validators.of(closure));
  if (problem !== undefined)
    throw badRequest(`jsonSchema is invalid: ${problem}`, "give a JSON Schema 2020-12 that describes an object");
}

function problemOf(jsonSchema: AnswerJsonSchema, compile: (closure: SchemaClosure) => unknown): string | undefined {
  try {
    compile(schemaClosure(jsonSchema));
  } catch (thrown) {
    if (isOverLimitOrInvalid(thrown)) return thrown.message;
    throw thrown;
  }
  return allowsObject(jsonSchema) ? undefined : "an answer is an object, so put this value in a field of one";
}

function allowsObject(jsonSchema: AnswerJsonSchema): boolean {
  const mayBeObject = (schema: unknown): boolean => {
    const types = fieldTypesOf(resolved(schema, jsonSchema));
    return types.length === 0 || types.includes("record");
  };
  const alternatives = alternativesOf(resolved(jsonSchema, jsonSchema));
  const areUnread = alternatives.length === 0 || alternatives.length > MAX_CHOICES;
  return mayBeObject(jsonSchema) && (areUnread || alternatives.some(mayBeObject));
}

/** Names the fields that are wrong. Returns undefined only for an answer that has been checked, and is valid. */
export function answerMismatch(answer: unknown, { schema = {}, jsonSchema }: AnswerForm): string | undefined {
  if (jsonSchema === undefined) return schemaMismatch(answer, schema);
  if (!isObject(answer)) return "the answer is not an object";
  try {
    const problems = validators.of(schemaClosure(jsonSchema)).check(answer);
    return problems.length === 0 ? undefined : [...new Set(problems.map(describeProblem))].join("; ");
  } catch (thrown) {
    if (isOverLimitOrInvalid(thrown)) return `the answer cannot be checked: ${thrown.message}`;
    throw thrown;
  }
}

const describeProblem = ({ path, message }: Problem): string =>
  `${path === "" ? "the answer" : `field ${path.slice(1)}`} ${message}`;
