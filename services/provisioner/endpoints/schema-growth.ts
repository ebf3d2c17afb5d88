/**
 * Checks that a schema change is backward compatible, by comparing the old and new schemas keyword by keyword.
 *
 * It is impractical to prove that one schema accepts everything that another does, so only these changes are allowed:
 * - adding an optional field with a `default`, if no schema applied to unknown fields before;
 * - for inputs, adding an `enum` value or appending an `anyOf` alternative;
 * - changing annotations.
 *
 * Existing fields keep their schemas and required status. Nothing may be added under keywords such as `not`, `if`,
 * `oneOf` or `contains`: there, a subschema that accepts more can make the whole schema accept less.
 */
import { type Json, canonicalJson } from "../../../shared/core/contract/canonical.ts";
import { type SchemaClosure } from "../../../shared/endpoints/contract/schema/closure.ts";
import { isMap, keyword, schemasUnder } from "../../../shared/endpoints/contract/schema/keywords.ts";
import { contractInvalid } from "../../../shared/endpoints/contract/schema/limits.ts";

/** An input may accept more values than before, but an output may not produce more. */
export type Side = "input" | "output";

type SchemaObject = { readonly [key: string]: Json };
/** A schema, with the document and closure that resolve its references. */
type LocatedSchema<T extends Json = Json> = {
  readonly schema: T;
  readonly document: Json;
  readonly digest: string;
  readonly closure: SchemaClosure;
};

type Comparison = {
  readonly side: Side;
  readonly changes: string[];
  /** Pairs already compared, so that recursive schemas terminate. */
  readonly visited: { readonly [mode in Mode]: Map<Json, Set<Json>> };
  /** The work queue. Recursion could overflow the stack on long reference paths. */
  readonly queue: {
    readonly mode: Mode;
    readonly before: LocatedSchema;
    readonly after: LocatedSchema;
    readonly path: string;
  }[];
};

/** `grows`: the additions listed above are allowed in this subschema. `stays`: only annotations may change. */
type Mode = "grows" | "stays";

/** Keywords for which widening a part can only widen the whole schema. */
const MONOTONIC_KEYWORDS: ReadonlySet<string> = new Set([
  "enum",
  "$ref",
  "allOf",
  "anyOf",
  "properties",
  "patternProperties",
  "additionalProperties",
  "items",
  "prefixItems",
]);

/** Maximum pairs per comparison. References can produce far more pairs than there are schemas. */
const MAX_PAIRS = 20_000;

/** Lists the breaking changes with their paths. */
export function schemaChanges(before: SchemaClosure, after: SchemaClosure, side: Side): string[] {
  if (before.digest === after.digest) return [];
  const visited = { grows: new Map(), stays: new Map() };
  const queue: Comparison["queue"] = [{ mode: "grows", before: rootOf(before), after: rootOf(after), path: "" }];
  const comparison: Comparison = { side, changes: [], visited, queue };
  for (const { mode, before: old, after: updated, path } of queue) {
    comparePair(comparison, mode, old, updated, path);
  }
  return comparison.changes;
}

function rootOf(closure: SchemaClosure): LocatedSchema {
  const document = closure.root.value;
  return { schema: document, document, digest: closure.root.digest, closure };
}

function enqueue({ queue }: Comparison, mode: Mode, before: LocatedSchema, after: LocatedSchema, path: string): void {
  if (queue.length >= MAX_PAIRS) throw contractInvalid("the two schema revisions are too complex to compare");
  queue.push({ mode, before, after, path });
}

const MAX_PATH = 200;
/** Extends a path up to about `MAX_PATH` characters, to keep messages short. */
const childPath = (path: string, part: string) => (path.length > MAX_PATH ? path : `${path}${part}`);

function comparePair(
  comparison: Comparison,
  mode: Mode,
  before: LocatedSchema,
  after: LocatedSchema,
  path: string,
): void {
  const old = resolveRef(before);
  const updated = resolveRef(after);
  if (!isMap(old.schema) || !isMap(updated.schema)) {
    if (old.schema !== updated.schema) comparison.changes.push(`${path || "/"} is a different schema`);
    return;
  }
  const visited = comparison.visited[mode].get(old.schema) ?? new Set();
  if (visited.has(updated.schema)) return;
  comparison.visited[mode].set(old.schema, visited.add(updated.schema));
  const pair = { before: { ...old, schema: old.schema }, after: { ...updated, schema: updated.schema } };
  for (const name of new Set([...Object.keys(old.schema), ...Object.keys(updated.schema)])) {
    const keywordMode = MONOTONIC_KEYWORDS.has(name) ? mode : "stays";
    const keywordPair = { ...pair, path: childPath(path, `/${name}`) };
    if (name === "properties") compareFields(comparison, keywordMode, keywordPair);
    else if (name !== "$defs" && !isAnnotation(name)) compareKeyword(comparison, keywordMode, name, keywordPair);
  }
}

/** Whether a keyword may change freely. `default` may not, because it defines the meaning of an absent field. */
function isAnnotation(name: string): boolean {
  return name !== "default" && keyword(name)?.annotation === true;
}

type Pair = {
  readonly before: LocatedSchema<SchemaObject>;
  readonly after: LocatedSchema<SchemaObject>;
  readonly path: string;
};

function compareKeyword(comparison: Comparison, mode: Mode, name: string, { before, after, path }: Pair): void {
  const old = ownValue(before.schema, name);
  const updated = ownValue(after.schema, name);
  const definition = keyword(name);
  const { side, changes } = comparison;
  const grows = mode === "grows" && side === "input";
  if (old === undefined || updated === undefined || definition === undefined) {
    changes.push(`${path} was added or removed`);
  } else if (name === "$ref") {
    enqueue(comparison, mode, { ...before, schema: { $ref: old } }, { ...after, schema: { $ref: updated } }, path);
  } else if (definition.holds === "value") {
    const widened = name === "enum" && grows && isSuperset(old, updated);
    if (!widened && !sameValue(normalizeOrder(name, old), normalizeOrder(name, updated)))
      changes.push(`${path} has changed`);
  } else {
    const subschemas = schemasUnder(definition, old);
    const others = new Map(schemasUnder(definition, updated));
    const onlyAppended = name === "anyOf" && grows && others.size >= subschemas.length;
    if (!onlyAppended && others.size !== subschemas.length) changes.push(`${path} has a different number of schemas`);
    for (const [pointer, schema] of subschemas) {
      const other = others.get(pointer);
      if (other === undefined) changes.push(`${path}${pointer} was removed`);
      else enqueue(comparison, mode, { ...before, schema }, { ...after, schema: other }, childPath(path, pointer));
    }
  }
}

function compareFields(comparison: Comparison, mode: Mode, { before, after, path }: Pair): void {
  const old = fieldsOf(before.schema);
  const updated = fieldsOf(after.schema);
  for (const [name, schema] of old) {
    const other = updated.get(name);
    if (other === undefined) comparison.changes.push(`${path}/${name} was removed`);
    else enqueue(comparison, mode, { ...before, schema }, { ...after, schema: other }, childPath(path, `/${name}`));
  }
  for (const [name, schema] of updated) {
    if (old.has(name)) continue;
    if (mode === "stays" || constrainsUnknownFields(before.schema))
      comparison.changes.push(`${path}/${name} can't be added there`);
    else if (!hasDefault({ ...after, schema })) comparison.changes.push(`${path}/${name} is new and has no default`);
  }
}

function fieldsOf(schema: SchemaObject): ReadonlyMap<string, Json> {
  const properties = ownValue(schema, "properties");
  return new Map(properties !== undefined && isMap(properties) ? Object.entries(properties) : []);
}

/** Whether a schema applies to unknown fields, beyond allowing or forbidding them all. */
function constrainsUnknownFields(schema: SchemaObject): boolean {
  const others = ownValue(schema, "additionalProperties") ?? true;
  const allOrNothing = typeof others === "boolean" || (isMap(others) && Object.keys(others).length === 0);
  return !allOrNothing || ownValue(schema, "patternProperties") !== undefined;
}

/** Follows a standalone `$ref`. `compareKeyword` handles a `$ref` with sibling keywords. */
function resolveRef(located: LocatedSchema): LocatedSchema {
  const { schema, document, digest, closure } = located;
  if (!isMap(schema)) return located;
  const ref = schema["$ref"];
  const isBareRef = Object.keys(schema).every((name) => name === "$ref" || name === "$defs" || isAnnotation(name));
  if (typeof ref !== "string" || !isBareRef) return located;
  if (!ref.startsWith("#")) {
    const member = closure.members.get(ref)?.value ?? true;
    return resolveRef({ schema: member, document: member, digest: ref, closure });
  }
  const local = closure.facts.get(digest)?.anchors.get(ref) ?? ref;
  return resolveRef({ ...located, schema: schemaAtPointer(document, decodeURIComponent(local.slice(1))) });
}

/** Resolves a JSON pointer in a validated document. */
function schemaAtPointer(document: Json, pointer: string): Json {
  let current = document;
  for (const token of pointer.split("/").slice(1)) {
    const name = token.replaceAll("~1", "/").replaceAll("~0", "~");
    current = ownValue(current as SchemaObject, name) ?? true;
  }
  return current;
}

function hasDefault(located: LocatedSchema): boolean {
  const { schema } = located;
  if (!isMap(schema)) return false;
  const target = resolveRef(located).schema;
  return ownValue(schema, "default") !== undefined || (isMap(target) && ownValue(target, "default") !== undefined);
}

function ownValue(schema: SchemaObject, name: string): Json | undefined {
  return Object.hasOwn(schema, name) ? schema[name] : undefined;
}

function isSuperset(old: Json | undefined, updated: Json | undefined): boolean {
  if (!Array.isArray(old) || !Array.isArray(updated)) return false;
  const values = new Set(updated.map((item) => canonicalJson(item)));
  return old.every((item) => values.has(canonicalJson(item)));
}

/** Sorts the values of keywords whose order is irrelevant. */
function normalizeOrder(name: string, value: Json): Json {
  return (name === "required" || name === "type" || name === "enum") && Array.isArray(value)
    ? value.map((item) => canonicalJson(item)).toSorted()
    : value;
}

function sameValue(a: Json, b: Json): boolean {
  return canonicalJson(a) === canonicalJson(b);
}
