/** Checks a model's answer to a workflow's `ask`, or to a request with a schema. */
import { fieldType, parseJson } from "../../../../shared/core/contract/json.ts";
import { type Json, nonJsonProblem } from "../../../../shared/core/contract/canonical.ts";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import { inexactNumberOffset } from "../../../../shared/core/contract/large-numbers.ts";
import { answerMismatch } from "../../../../shared/requests/contract/answer-check.ts";
import { type AnswerForm, withLargeIntegerHint } from "../../../../shared/requests/contract/answer-schema.ts";
import { describeAnswer } from "../prompts/schema-text.ts";

/** Half of what a step's result can have, so that a workflow can add to an answer and still return it. */
const MAX_ANSWER_BYTES = 128 * 1024;

/** Throws an error that names each field that is missing or has the wrong type. */
export function parseAnswer(text: string, form: AnswerForm): Record<string, Json> {
  const bytes = Buffer.byteLength(text);
  if (bytes > MAX_ANSWER_BYTES)
    throw badRequest(`the answer is over ${MAX_ANSWER_BYTES} bytes (it has ${bytes})`, "give a shorter answer");
  const next = `answer with ${describeAnswer(form)}`;
  const value = parseJson(text);
  if (value === undefined) throw badRequest("the answer is not valid JSON", next);
  if (fieldType(value) !== "record") throw badRequest("the answer is not an object", next);
  // Starting at depth 4 leaves room within the nesting limit for the documents that will contain the answer.
  const unsupported = nonJsonProblem(value, "value", 4, "is out of range or nested too deeply");
  if (unsupported !== undefined) throw badRequest(unsupported, next);
  // The advice is in the message, because only that reaches a model that has answered in its text.
  if (inexactNumberOffset(text) !== undefined)
    throw badRequest("the answer has an integer that is too large to send exactly; write it as a string", next);
  const mismatch = answerMismatch(value, form);
  if (mismatch !== undefined) throw badRequest(withLargeIntegerHint(mismatch, value), next);
  return value as Record<string, Json>;
}
