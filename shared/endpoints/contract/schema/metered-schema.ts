/** Prepares a schema for Ajv: adds a validation cost to every subschema and removes annotations. */
import { type Json } from "../../../core/contract/canonical.ts";
import { isMap, keyword, schemasUnder } from "./keywords.ts";
import { REPLACED_KEYWORDS } from "./plain-keywords.ts";
import type { SchemaFacts } from "./schema-profile.ts";

/** The custom keywords that count a subschema's cost against the budget. Contracts themselves cannot use them. */
export const COST_KEYWORD = "cotal-spend";
export const MERGE_KEYWORD = "cotal-merge";

type Anchors = SchemaFacts["anchors"] | undefined;

/** Returns a copy, because artifact documents are shared. Ajv gets pointers in place of anchors. */
export function meteredSchema(schema: Json, anchors: Anchors): Json {
  if (!isMap(schema)) return schema;
  const metered: { [key: string]: Json } = { [COST_KEYWORD]: weightOf(schema), [MERGE_KEYWORD]: true };
  for (const [name, keywordValue] of Object.entries(schema)) {
    const definition = keyword(name);
    if (definition === undefined || definition.annotation) continue;
    metered[name] =
      definition.holds === "value" ? keywordValue : meteredSubschemas(definition.holds, keywordValue, anchors);
  }
  const { $ref } = schema;
  if (typeof $ref === "string") metered["$ref"] = anchors?.get($ref) ?? $ref;
  return metered;
}

function meteredSubschemas(holds: "schema" | "list" | "map", keywordValue: Json, anchors: Anchors): Json {
  const meter = (subschema: Json): Json => meteredSchema(subschema, anchors);
  if (holds === "schema") return meter(keywordValue);
  if (Array.isArray(keywordValue)) return keywordValue.map(meter);
  return isMap(keywordValue)
    ? Object.fromEntries(Object.entries(keywordValue).map(([name, subschema]) => [name, meter(subschema)]))
    : keywordValue;
}

/** Keywords whose implementations count the cost of their values. */
const SELF_METERED: ReadonlySet<string> = new Set(REPLACED_KEYWORDS.map(({ keyword: name }) => name));

/** The cost of applying a schema once: one unit, plus one per direct subschema and keyword value. */
function weightOf(schema: { readonly [key: string]: Json }): number {
  let weight = 1;
  for (const [name, keywordValue] of Object.entries(schema)) {
    const definition = keyword(name);
    if (definition === undefined || definition.annotation || name === "$defs") continue;
    if (SELF_METERED.has(name)) weight += 1;
    else weight += definition.holds === "value" ? countOf(keywordValue) : schemasUnder(definition, keywordValue).length;
  }
  return weight;
}

function countOf(value: Json): number {
  if (typeof value !== "object" || value === null) return 1;
  return Object.values(value).reduce((sum: number, member) => sum + countOf(member), 1);
}
