/** Sends a request that may have a JSON Schema. */
import { badRequest } from "../../core/contract/errors.ts";
import { isObject } from "../../core/contract/json.ts";
import type { AnswerForm, AnswerJsonSchema } from "../contract/answer-schema.ts";
import { REQUEST_PART, type RequestReport, type SendRequestArgs, checkRequestSize } from "../contract/requests.ts";

/** Returns a copy of the option `jsonSchema`, without the hidden property that Zod adds to its result. */
export function jsonSchemaIn({ schema, jsonSchema }: AnswerForm): AnswerJsonSchema | undefined {
  if (jsonSchema === undefined) return undefined;
  if (schema !== undefined) throw badRequest("give either schema or jsonSchema");
  if (!isObject(jsonSchema) || "_zod" in jsonSchema || "_def" in jsonSchema)
    throw badRequest("jsonSchema is not a JSON Schema object", "for a Zod schema, pass z.toJSONSchema(schema)");
  return JSON.parse(JSON.stringify(jsonSchema)) as AnswerJsonSchema;
}

export async function sendWithJsonSchema(
  send: (args: SendRequestArgs) => Promise<RequestReport>,
  args: SendRequestArgs,
  jsonSchema: AnswerJsonSchema | undefined,
): Promise<RequestReport> {
  if (jsonSchema === undefined) return send(args);
  const parts = [...args.parts, { kind: REQUEST_PART, jsonSchema }];
  checkRequestSize(parts);
  return send({ ...args, parts });
}
