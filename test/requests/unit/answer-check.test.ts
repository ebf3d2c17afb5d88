/** Answers are checked against JSON Schemas as Zod and Pydantic emit them. */
import { expect, test } from "vitest";
import { z } from "zod";
import { createChildKeys } from "../../../shared/requests/client/child-keys.ts";
import { jsonSchemaIn } from "../../../shared/requests/client/json-schema.ts";
import { answerMismatch, assertUsableJsonSchema } from "../../../shared/requests/contract/answer-check.ts";
import { schemaMismatch } from "../../../shared/requests/contract/answer-schema.ts";
import { fieldsOf } from "../../../shared/requests/contract/json-schema-fields.ts";
import { sampleAnswer } from "../../../shared/requests/contract/sample-answer.ts";
import { PYDANTIC, TRIAGE, ZOD_TICKET } from "../support/json-schemas.ts";

const zodTicket = jsonSchemaIn({ jsonSchema: ZOD_TICKET });
const VALID = {
  zod: { ...(sampleAnswer(zodTicket, "text") as object), part: { sku: "AB-1", parts: [] } },
  pydantic: { kind: "ticket", category: "billing", opened: "2030-01-01T00:00:00Z", order: null, pair: [1, "a"] },
  recursive: { sku: "AB-1", price: "1.50", parts: [{ sku: "CD-2", price: 2 }] },
};
const SCHEMAS = { zod: zodTicket, pydantic: PYDANTIC.Ticket, recursive: PYDANTIC.Line };

test.each(["zod", "pydantic", "recursive"] as const)("a valid answer matches the %s schema, and its fields", (name) => {
  const jsonSchema = SCHEMAS[name];
  assertUsableJsonSchema(jsonSchema);
  expect(answerMismatch(VALID[name], { jsonSchema })).toBeUndefined();
  expect(schemaMismatch(VALID[name], fieldsOf(jsonSchema))).toBeUndefined();
  expect(schemaMismatch({}, fieldsOf(jsonSchema))).toContain("is missing");
});

test.each([
  ["zod", { kind: "other" }, "field kind"],
  ["zod", { customer: { email: "nobody" } }, "field customer/email"],
  ["zod", { part: { sku: "AB-1", parts: [{ sku: "x", parts: [] }] } }, "field part/parts/0/sku"],
  ["zod", { payment: { by: "cash" } }, "field payment/by"],
  ["zod", { extra: 1 }, "additional properties: extra"],
  ["pydantic", { category: "string" }, "field category"],
  ["pydantic", { order: 0 }, "field order must be >= 1"],
  ["pydantic", { counts: { a: 1.5 } }, "field counts/a"],
  ["recursive", { parts: [{ sku: "CD-2" }] }, "field parts/0 must have required property 'price'"],
  ["recursive", { price: "cheap" }, "field price"],
] as const)("for the %s schema, %j is named", (name, change, expected) => {
  expect(answerMismatch({ ...VALID[name], ...change }, { jsonSchema: SCHEMAS[name] })).toContain(expected);
});

test.each([
  [{ type: "object", properties: { a: { minimun: 1 } } }, "minimun"],
  [{ urgent: "boolean" }, "not a supported keyword"],
  [{ $ref: "https://example.com/schema" }, "$ref"],
  [{ $ref: "#" }, "jsonSchema is invalid"],
  [{ properties: { a: { pattern: "(a)\\1" } } }, "pattern"],
  [{ type: "array" }, "an answer is an object"],
  [{ anyOf: [{ enum: ["a"] }, { type: "null" }] }, "an answer is an object"],
])("the schema %j is refused", (jsonSchema, expected) => {
  expect(() => assertUsableJsonSchema(jsonSchema)).toThrow(expected);
});

test("a pattern cannot backtrack, and an answer that is too costly to check does not match", () => {
  const jsonSchema = { properties: { a: { pattern: "^(a+)+$" } } };
  expect(answerMismatch({ a: "a".repeat(100) }, { jsonSchema })).toBeUndefined();
  expect(answerMismatch({ a: `${"a".repeat(100)}!` }, { jsonSchema })).toContain("field a must match");
  const levels = Array.from({ length: 30 }, (_, n) => [n, { allOf: [0, 1].map(() => ({ $ref: `#/$defs/${n + 1}` })) }]);
  const doubling = { properties: { a: { $ref: "#/$defs/0" } }, $defs: { ...Object.fromEntries(levels), 30: true } };
  expect(answerMismatch({ a: 1 }, { jsonSchema: doubling })).toContain("cannot be checked");
});

test("a sample ends for a schema that refers to itself, or asks for too much", () => {
  const list = { type: "array", minItems: 1e9, items: { $ref: "#" } };
  const sample = sampleAnswer({ type: "object", properties: { a: list }, required: ["a"] }, "text");
  expect(JSON.stringify(sample).length).toBeLessThan(100_000);
  expect(answerMismatch(sampleAnswer(PYDANTIC.Ticket, "text"), { jsonSchema: PYDANTIC.Ticket })).toBeUndefined();
});

test("the option is refused together with schema, and if it is a Zod schema", () => {
  expect(() => jsonSchemaIn({ schema: {}, jsonSchema: TRIAGE })).toThrow("either");
  expect(() => jsonSchemaIn({ jsonSchema: z.object({}) as never })).toThrow("not a JSON Schema");
});

test("a child's idempotency key depends on its JSON Schema", () => {
  const keyFor = (jsonSchema) => createChildKeys("work")({ role: "a" }, "text", { jsonSchema });
  expect(new Set([undefined, TRIAGE, TRIAGE, ZOD_TICKET].map(keyFor)).size).toBe(3);
});
