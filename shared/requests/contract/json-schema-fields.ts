/** Reads what a JSON Schema says about an answer's fields, without compiling it. The schema may be malformed. */
import { fieldType, isObject } from "../../core/contract/json.ts";
import { type AnswerJsonSchema, AnswerSchema, MAX_FIELDS, MAX_FIELD_NAME_LENGTH } from "./answer-schema.ts";

const MAX_REFERENCES = 32;
/** Longer lists of constants or alternatives are not read, because many references can lead to the same one. */
export const MAX_CHOICES = 256;
const FIELD_TYPES: ReadonlyMap<unknown, string> = new Map([
  ["integer", "number"],
  ["object", "record"],
]);

export const listIn = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);

/** Returns the subschema that a reference such as `#/$defs/Item` names. */
export function targetOf(reference: unknown, root: AnswerJsonSchema): unknown {
  if (typeof reference !== "string" || !/^#(?:\/|$)/.test(reference)) return undefined;
  const names = reference.split("/").slice(1);
  return names.reduce<unknown>((parent, escaped) => {
    const name = escaped.replaceAll("~1", "/").replaceAll("~0", "~");
    const hasMember = typeof parent === "object" && parent !== null && Object.hasOwn(parent, name);
    return hasMember ? (parent as Record<string, unknown>)[name] : undefined;
  }, root);
}

/** Follows `$ref` to the subschema that has the keywords. Returns an empty one if there is none. */
export function resolved(schema: unknown, root: AnswerJsonSchema): AnswerJsonSchema {
  let current = schema;
  for (let count = 0; count < MAX_REFERENCES && isObject(current); count += 1) {
    if (current["$ref"] === undefined) return current;
    current = targetOf(current["$ref"], root);
  }
  return {};
}

/** The values that `const` or `enum` allows. It is empty if the schema has neither. */
export const constantsOf = (schema: AnswerJsonSchema): readonly unknown[] =>
  Object.hasOwn(schema, "const") ? [schema["const"]] : listIn(schema["enum"]);

export const alternativesOf = (schema: AnswerJsonSchema): readonly unknown[] =>
  listIn(schema["anyOf"] ?? schema["oneOf"]);

export const propertiesOf = ({ properties }: AnswerJsonSchema): Record<string, unknown> =>
  isObject(properties) ? properties : {};

/** Returns the types that the schema itself allows, by the names of `AnswerSchema`. It is empty if it does not say. */
export function fieldTypesOf(schema: AnswerJsonSchema): string[] {
  const declared = [schema["type"]].flat().filter((type) => typeof type === "string");
  if (declared.length > 0) return [...new Set(declared.map((type) => FIELD_TYPES.get(type) ?? type))];
  const constants = constantsOf(schema);
  return constants.length > MAX_CHOICES ? [] : [...new Set(constants.map(fieldType))];
}

/** Returns the required fields that have one type. Every answer that matches `jsonSchema` also matches the result. */
export function fieldsOf(jsonSchema: AnswerJsonSchema): AnswerSchema {
  const root = resolved(jsonSchema, jsonSchema);
  const required = new Set(listIn(root["required"]));
  const fields = Object.entries(propertiesOf(root))
    .filter(([name]) => required.has(name) && name.length <= MAX_FIELD_NAME_LENGTH)
    .slice(0, MAX_FIELDS)
    .flatMap(([name, property]) => {
      const types = fieldTypesOf(resolved(property, jsonSchema));
      return types.length === 1 ? [[name, types[0]]] : [];
    });
  return AnswerSchema.safeParse(Object.fromEntries(fields)).data ?? {};
}
