/**
 * The JSON Schema 2020-12 keywords allowed in contracts.
 *
 * Unlisted keywords are rejected unless they start with `x-`. Ignoring them would hide typos such as `minimun` and let
 * validators disagree. These are excluded on purpose:
 * - `$dynamicRef`, `$dynamicAnchor` and `$vocabulary`: they would make references ambiguous, as would `$id` below the root.
 * - Keywords of older drafts such as `definitions` and `dependencies`.
 *
 * As in 2020-12, `format` and the `content…` keywords are annotations only, so results do not depend on which formats a
 * validator knows.
 */
import { type Json } from "../../../core/contract/canonical.ts";

export type Keyword = {
  /** The kind of value: a schema, a list of schemas, a map of schemas, or plain data. */
  readonly holds: "schema" | "list" | "map" | "value";
  /** Its subschemas apply to the same value as the enclosing schema. */
  readonly inPlace?: true;
  /** Does not affect validation. */
  readonly annotation?: true;
  /** Whether a schema may give the keyword this value. */
  readonly fits: (value: Json) => boolean;
};

const TYPES: ReadonlySet<Json> = new Set(["array", "boolean", "integer", "null", "number", "object", "string"]);

/** Validators cannot distinguish this property from the prototype. */
const UNSAFE_NAME = "__proto__";
const MAX_SHORT_STRING = 64;

const isText = (value: Json) => typeof value === "string";
const isFlag = (value: Json) => typeof value === "boolean";
const isNumber = (value: Json) => typeof value === "number";
const isPositive = (value: Json) => typeof value === "number" && value > 0;
const isCount = (value: Json) => Number.isSafeInteger(value) && (value as number) >= 0;
const isShortString = (value: Json) => typeof value === "string" && value.length <= MAX_SHORT_STRING;
const isList = (value: Json) => Array.isArray(value);
const isNonEmptyArray = (value: Json) => Array.isArray(value) && value.length > 0;
const isAny = () => true;
const isType = (value: Json) => TYPES.has(value);
const isTypes = (value: Json) =>
  isType(value) || (isNonEmptyArray(value) && isSet(value) && (value as Json[]).every(isType));
const isName = (value: Json) => typeof value === "string" && value !== UNSAFE_NAME;
const isNames = (value: Json) => Array.isArray(value) && isSet(value) && value.every(isName);
const isSet = (value: Json) => Array.isArray(value) && new Set(value).size === value.length;

/** Whether the value is an object without a `__proto__` key. */
export function isMap(value: Json): value is { [key: string]: Json } {
  return typeof value === "object" && value !== null && !Array.isArray(value) && Object.keys(value).every(isName);
}

const isSchema = (value: Json) => typeof value === "boolean" || isMap(value);

const schema: Keyword = { holds: "schema", fits: isSchema };
const schemaInPlace: Keyword = { ...schema, inPlace: true };
const listInPlace: Keyword = { holds: "list", inPlace: true, fits: isNonEmptyArray };
const map: Keyword = { holds: "map", fits: isMap };
const value = (fits: (value: Json) => boolean): Keyword => ({ holds: "value", fits });
const annotation = (fits: (value: Json) => boolean): Keyword => ({ holds: "value", annotation: true, fits });

export const KEYWORDS: Readonly<Record<string, Keyword>> = {
  $schema: annotation(isText),
  $id: annotation(isText),
  $anchor: annotation((name) => isShortString(name) && /^[A-Za-z_][\w.-]*$/.test(name as string)),
  $comment: annotation(isText),
  $defs: map,
  $ref: value(isText),

  allOf: listInPlace,
  anyOf: listInPlace,
  oneOf: listInPlace,
  not: schemaInPlace,
  if: schemaInPlace,
  // oxlint-disable-next-line unicorn/no-thenable
  then: schemaInPlace,
  else: schemaInPlace,
  dependentSchemas: { ...map, inPlace: true },

  properties: map,
  patternProperties: map,
  additionalProperties: schema,
  propertyNames: schema,
  unevaluatedProperties: schema,
  prefixItems: { holds: "list", fits: isNonEmptyArray },
  items: schema,
  contains: schema,
  unevaluatedItems: schema,

  type: value(isTypes),
  enum: value(isNonEmptyArray),
  const: value(isAny),
  multipleOf: value(isPositive),
  maximum: value(isNumber),
  exclusiveMaximum: value(isNumber),
  minimum: value(isNumber),
  exclusiveMinimum: value(isNumber),
  maxLength: value(isCount),
  minLength: value(isCount),
  pattern: value(isText),
  maxItems: value(isCount),
  minItems: value(isCount),
  uniqueItems: value(isFlag),
  maxContains: value(isCount),
  minContains: value(isCount),
  maxProperties: value(isCount),
  minProperties: value(isCount),
  required: value(isNames),
  dependentRequired: value((names) => isMap(names) && Object.values(names).every(isNames)),

  title: annotation(isText),
  description: annotation(isText),
  default: annotation(isAny),
  deprecated: annotation(isFlag),
  readOnly: annotation(isFlag),
  writeOnly: annotation(isFlag),
  examples: annotation(isList),
  format: annotation(isShortString),
  contentEncoding: annotation(isShortString),
  contentMediaType: annotation(isText),
  contentSchema: annotation(isSchema),

  // From OpenAPI.
  discriminator: annotation(isAny),
  example: annotation(isAny),
  externalDocs: annotation(isAny),
  // Pydantic emits these for bounds that apply after a validator.
  gt: annotation(isAny),
  ge: annotation(isAny),
  lt: annotation(isAny),
  le: annotation(isAny),
  multiple_of: annotation(isAny),
};

const EXTENSION = annotation(isAny);

/** Returns a keyword's definition, or `undefined` if it is not allowed. */
export function keyword(name: string): Keyword | undefined {
  if (name.startsWith("x-")) return EXTENSION;
  return Object.hasOwn(KEYWORDS, name) ? KEYWORDS[name] : undefined;
}

/** Returns a keyword's subschemas with their relative JSON pointers. */
export function schemasUnder(definition: Keyword, keywordValue: Json): (readonly [path: string, schema: Json])[] {
  switch (definition.holds) {
    case "value":
      return [];
    case "schema":
      return [["", keywordValue]];
    case "list":
    case "map":
      return Object.entries(keywordValue as { [key: string]: Json }).map(([name, subschema]) => [
        `/${escapePointer(name)}`,
        subschema,
      ]);
  }
}

function escapePointer(name: string): string {
  return name.replaceAll("~", "~0").replaceAll("/", "~1");
}
