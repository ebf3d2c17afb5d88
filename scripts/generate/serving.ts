/** Generates the OpenAPI document and the table of refusals of `/serving/v1`. */
import { z } from "zod";
import * as shape from "../../shared/serving/contract/http-shapes.ts";
import { DEFINITION } from "../../shared/serving/rows/records.ts";
import { REFUSALS } from "../../shared/serving/contract/refusals.ts";
import type { Generated } from "./generated.ts";
import { generatedNotice } from "./markdown.ts";

const { CommandRequest, ReadRequest, Discovery, Receipt, OperationStatus, Disposition, RefusalBody } = shape;
const SCHEMAS = { CommandRequest, ReadRequest, Discovery, Receipt, OperationStatus, Disposition, RefusalBody };

const ref = (name: keyof typeof SCHEMAS) => ({ $ref: `#/components/schemas/${name}` });
const json = (schema: object) => ({ "application/json": { schema } });
const refusal = { description: "A refusal. `reason` identifies it.", content: json(ref("RefusalBody")) };

function jsonSchema(schema: z.ZodType) {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, { io: "input" });
  return rest;
}

const COMMAND = {
  operationId: "command",
  summary: "Submit or cancel an operation",
  requestBody: { required: true, content: json(ref("CommandRequest")) },
  responses: {
    200: { description: "The operation has ended.", content: json(ref("Receipt")) },
    202: { description: "The request is stored. `stage` says how far it got.", content: json(ref("Receipt")) },
    default: refusal,
  },
};

const READ = {
  operationId: "read",
  summary: "Read or follow one of the caller's operations or inputs",
  requestBody: { required: true, content: json(ref("ReadRequest")) },
  responses: {
    200: {
      description: "The record. A follow returns `status` events, and a `refusal` event if access is lost.",
      content: {
        ...json({ anyOf: [ref("OperationStatus"), ref("Disposition"), ref("Receipt")] }),
        "text/event-stream": { schema: { type: "string" } },
      },
    },
    default: refusal,
  },
};

export function openApiDocument() {
  const { properties = {}, required = [] } = jsonSchema(shape.DiscoveryQuery);
  const discovery = {
    operationId: "discovery",
    summary: "Read a service's identity and binding",
    parameters: Object.entries(properties).map(([name, schema]) => ({
      name,
      in: "query",
      required: required.includes(name),
      schema,
    })),
    responses: { 200: { description: "The binding.", content: json(ref("Discovery")) }, default: refusal },
  };
  return {
    openapi: "3.1.0",
    info: {
      title: "Cotal Serving",
      version: String(DEFINITION),
      description: "docs/reference/serving.md gives the layout of the signed records.",
    },
    paths: {
      [shape.ServingRoute.Command]: { post: COMMAND },
      [shape.ServingRoute.Read]: { post: READ },
      [shape.ServingRoute.Discovery]: { get: discovery },
    },
    components: {
      schemas: Object.fromEntries(Object.entries(SCHEMAS).map(([name, schema]) => [name, jsonSchema(schema)])),
    },
  };
}

const REFUSALS_INTRO = `# Serving refusals

${generatedNotice()}

Every error response of [\`/serving/v1\`](../services/serving.md) has one of these values in \`reason\`.
The SDK throws it as a \`Refusal\`. "Status" is the HTTP status code, and the last column is the response's \`next\`.

The [Serving reference](serving.md) defines the terms used here, such as input, binding and proof. An operation's
"wait" is the time from its admission until the reply, a cancellation or its deadline. Table, Flight and the reactive
browser profile are parts of the Serving specification that Cotal does not implement.

| Reason | Status | Meaning | What to do |
| --- | --- | --- | --- |
`;

export function generateServing(): Generated[] {
  const rows = Object.entries(REFUSALS).map(([reason, cells]) => `| \`${reason}\` | ${cells.join(" | ")} |\n`);
  return [
    { file: "docs/reference/serving-openapi.json", text: `${JSON.stringify(openApiDocument(), undefined, 2)}\n` },
    { file: "docs/reference/serving-refusals.md", text: REFUSALS_INTRO + rows.join("") },
  ];
}
