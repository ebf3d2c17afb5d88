/** Checks a model's answer to a workflow's `ask`, or to a request with a schema. */
import { fieldType, parseJson } from "../../../../shared/core/contract/json.ts";
import { type Json, nonJsonPath } from "../../../../shared/core/contract/canonical.ts";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import { schemaMismatch } from "../../../../shared/messaging/contract/answer-schema.ts";

/** Half of what a step's result can have, so that a workflow can add to an answer and still return it. */
const MAX_ANSWER_BYTES = 128 * 1024;

/** Throws an error that names each field that is missing or has the wrong type. */
export function parseAnswer(text: string, schema: Readonly<Record<string, string>>): Record<string, Json> {
  const bytes = Buffer.byteLength(text);
  if (bytes > MAX_ANSWER_BYTES)
    throw badRequest(`the answer is over ${MAX_ANSWER_BYTES} bytes (it has ${bytes})`, "give a shorter answer");
  const next = `call cotal_answer with an object that has these fields and types: ${JSON.stringify(schema)}`;
  const value = parseJson(text);
  if (value === undefined) throw badRequest("the answer is not valid JSON", next);
  if (fieldType(value) !== "record") throw badRequest("the answer is not an object", next);
  // Starting at depth 4 leaves room within the nesting limit for the documents that will contain the answer.
  const unsupported = nonJsonPath(value, "value", 4);
  if (unsupported !== undefined) throw badRequest(`${unsupported} is out of range or nested too deeply`, next);
  const mismatch = schemaMismatch(value, schema);
  if (mismatch !== undefined) throw badRequest(mismatch, next);
  return value as Record<string, Json>;
}

/** Models often write the object in their text, alone or in a code block, instead of calling the tool. */
export const objectIn = (text: string): string => text.slice(text.indexOf("{"), text.lastIndexOf("}") + 1);
