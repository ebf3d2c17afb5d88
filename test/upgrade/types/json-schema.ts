/** The contracts that have a JSON Schema: built-in commands, MCP tools, HTTP routes and the wire formats. */
import { globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { z } from "zod";
import type { Tool } from "../../../shared/mcp/tool.ts";
import { declaredClusters } from "../surface.ts";
import { type Contract, type Description, OTHER_FIELDS, type Shape, type Variant, mergeVariants } from "./shape.ts";

type Schema = z.core.JSONSchema.JSONSchema;

const ids = new WeakMap<Schema, number>();
let lastId = 0;

function idOf(schema: Schema): number {
  if (!ids.has(schema)) ids.set(schema, ++lastId);
  return Number(ids.get(schema));
}

const schemasIn = (value: unknown) => [value].flat().filter((each): each is Schema => typeof each === "object");

function resolve(document: object, reference: string): Schema {
  const names = reference.split("/").slice(1);
  const found = names.reduce<unknown>((parent, name) => (parent as Schema | undefined)?.[name], document);
  if (found === undefined) throw new Error(`Cannot resolve ${reference}`);
  return found as Schema;
}

/** Returns the variants of a schema. A variant is a list of schemas that all apply. */
function variantsOf(document: object, schema: Schema): Schema[][] {
  const expand = (other: Schema) => variantsOf(document, other);
  const choices = [
    ...(schema.$ref === undefined ? [] : [expand(resolve(document, schema.$ref))]),
    ...[schema.anyOf, schema.oneOf].flatMap((union) => (union === undefined ? [] : [union.flatMap(expand)])),
    ...(schema.allOf ?? []).map(expand),
  ];
  return choices.reduce((found, next) => found.flatMap((one) => next.map((other) => [...one, ...other])), [[schema]]);
}

function typesOf(variant: readonly Schema[]): string[] {
  const constants = variant.flatMap((schema) => (schema.const === undefined ? (schema.enum ?? []) : [schema.const]));
  if (constants.length > 0) return constants.map((value) => JSON.stringify(value));
  const types = variant.flatMap(({ type = [] }) => type).map((type) => (type === "integer" ? "number" : type));
  return types.length > 0 ? types : ["any"];
}

function partsOf(variant: readonly Schema[]): Variant<Schema> {
  const required = variant.flatMap((schema) => schema.required ?? []);
  const parts = new Map<string, { types: Schema[]; isRequired: boolean }>();
  const add = (step: string, value: unknown, isRequired = false) => {
    if (schemasIn(value).length > 0) parts.set(step, { types: schemasIn(value), isRequired });
  };
  for (const { properties = {}, items, prefixItems, additionalProperties } of variant) {
    for (const [name, field] of Object.entries(properties)) add(`.${name}`, field, required.includes(name));
    add("[]", items ?? prefixItems);
    add(OTHER_FIELDS, additionalProperties);
  }
  return parts;
}

/** `document` is what the schemas' references point into. */
export function schemaShape(document: object, schemas = [document as Schema]): Shape {
  const describe = (): Description => {
    const variants = schemas.flatMap((schema) => variantsOf(document, schema));
    const withParts = variants.filter((variant) => typesOf(variant).some((type) => ["object", "array"].includes(type)));
    return {
      types: new Set(variants.flatMap(typesOf)),
      parts: mergeVariants(withParts.map(partsOf), (nested) => schemaShape(document, nested)),
    };
  };
  return { id: `schema ${[...new Set(schemas.map(idOf))].join()}`, describe };
}

/** Unlike the published schema, this has the fields that are marked `unlisted`. */
const zodShape = (type: z.ZodType = z.null()) => schemaShape(z.toJSONSchema(type, { io: "input" }));

async function* commandContracts(root: string): AsyncGenerator<Contract> {
  for (const { urn, commands } of await declaredClusters(root)) {
    for (const { name, input, output } of commands) {
      yield { name: `endpoint ${urn} ${name} input`, shape: zodShape(input), direction: "input" };
      yield { name: `endpoint ${urn} ${name} output`, shape: zodShape(output), direction: "output" };
    }
  }
}

async function toolContracts(root: string): Promise<Contract[]> {
  const { TOOLS } = (await import(join(root, "shared/mcp/server.ts"))) as { TOOLS: readonly Tool[] };
  return TOOLS.map(({ name, input }) => ({ name: `tool ${name}`, shape: zodShape(input), direction: "input" }));
}

type Body = { readonly content?: Record<string, { readonly schema?: Schema }> };
type Operation = { readonly requestBody?: Body; readonly responses: Record<string, Body> };
type OpenApi = { readonly paths: Record<string, Record<string, Operation>> };

const readJson = (file: string) => JSON.parse(readFileSync(file, "utf8")) as object;

function* routeContracts(document: OpenApi): Generator<Contract> {
  const shapeOf = (body: Body | undefined) =>
    schemaShape(document, [body?.content?.["application/json"]?.schema ?? { type: "null" }]);
  for (const [path, methods] of Object.entries(document.paths)) {
    for (const [method, { requestBody, responses }] of Object.entries(methods)) {
      const route = `route ${method.toUpperCase()} ${path}`;
      yield { name: `${route} request`, shape: shapeOf(requestBody), direction: "input" };
      for (const [status, body] of Object.entries(responses))
        yield { name: `${route} ${status}`, shape: shapeOf(body), direction: "output" };
    }
  }
}

/** Clients in other languages both read and write these. */
function* wireContracts(file: string): Generator<Contract> {
  const shape = schemaShape(readJson(file));
  for (const direction of ["input", "output"] as const)
    yield { name: `wire ${basename(file, ".json")} ${direction}`, shape, direction };
}

/** `npm run check` requires that the generated files in `docs` agree with the source. */
export async function schemaContracts(root: string): Promise<Contract[]> {
  const files = (pattern: string) => globSync(join(root, "docs", pattern)).sort();
  const contracts = [
    ...(await toolContracts(root)),
    ...files("reference/*-openapi.json").flatMap((file) => [...routeContracts(readJson(file) as OpenApi)]),
    ...files("schema/*.json").flatMap((file) => [...wireContracts(file)]),
  ];
  for await (const contract of commandContracts(root)) contracts.push(contract);
  return contracts;
}
