/** Lists a schema's fields as lines, so that a compatible change only adds lines. */
import type { z } from "zod";
import { zodSchema } from "../../shared/endpoints/contract/schema/zod-schema.ts";

type Schema = z.core.JSONSchema.JSONSchema;

/**
 * Returns `NAME.FIELD TYPE` for each type or constant that a field can have, at any depth, and `NAME.FIELD required`
 * if the field is in every variant of its object.
 */
export function fieldsOf(name: string, shape: z.ZodType | undefined): string[] {
  if (shape === undefined) return [];
  const root = zodSchema(shape) as Schema;

  function* lines(path: string, schema: Schema, references: readonly string[]): Generator<string> {
    const { $ref, properties = {}, items, additionalProperties } = schema;
    // A schema such as "any JSON value" contains itself.
    if ($ref !== undefined && !references.includes($ref)) {
      yield* lines(path, root.$defs?.[$ref.replace("#/$defs/", "")] ?? root, [...references, $ref]);
    }
    const constants = schema.const === undefined ? schema.enum : [schema.const];
    const types = constants?.map((value) => JSON.stringify(value)) ?? [schema.type ?? []].flat();
    const parts = [...variantsOf(schema), ...(schema.allOf ?? [])];
    if (types.length + parts.length === 0 && $ref === undefined) yield `${path} any`;
    for (const type of types) yield `${path} ${type}`;
    for (const part of parts) {
      const required = requiredOf(schema).map((field) => `${path}.${field} required`);
      for (const line of lines(path, part, references)) {
        const isOwnField = /^\.[^.[]+ required$/.test(line.slice(path.length));
        if (!isOwnField || required.includes(line)) yield line;
      }
    }
    for (const field of schema.required ?? []) yield `${path}.${field} required`;
    const nested = [
      ...Object.entries(properties).map(([field, value]) => [`.${field}`, value] as const),
      ["[]", items] as const,
      [".*", additionalProperties] as const,
    ];
    for (const [step, value] of nested) {
      if (typeof value === "object" && !Array.isArray(value)) yield* lines(path + step, value, references);
    }
  }
  return [...lines(name, root, [])];
}

const variantsOf = (schema: Schema): Schema[] => schema.anyOf ?? schema.oneOf ?? [];

function requiredOf(schema: Schema): string[] {
  const [first = [], ...others] = variantsOf(schema)
    .filter(({ type }) => type !== "null")
    .map(requiredOf);
  return [
    ...(schema.required ?? []),
    ...(schema.allOf ?? []).flatMap(requiredOf),
    ...first.filter((field) => others.every((other) => other.includes(field))),
  ];
}
