/** Inspects the structure of a Zod schema. */
import { z } from "zod";

export type Schema = z.core.$ZodType;
export type Definition = z.core.$ZodTypes["_zod"]["def"];

export const definitionOf = (schema: Schema): Definition => schema._zod.def as Definition;

export const hasCheck = (schema: Schema, kind: string): boolean =>
  schema._zod.def.checks?.some((check) => check._zod.def.check === kind) === true;

/** Whether the schema accepts a missing value. */
export const mayBeAbsent = (schema: Schema): boolean => schema._zod.optin !== undefined;

/** The fields of a definition that hold schemas, apart from an object's `shape`. */
const CHILD_FIELDS = "innerType element items rest options left right keyType valueType catchall in out".split(" ");

function childrenOf(schema: Schema): Schema[] {
  if (schema instanceof z.core.$ZodLazy) return [schema._zod.innerType];
  const definition = definitionOf(schema);
  const children = CHILD_FIELDS.flatMap((field) => (Reflect.get(definition, field) ?? []) as Schema | Schema[]);
  return definition.type === "object" ? [...Object.values(definition.shape), ...children] : children;
}

/** Returns a cached test for whether a schema, or any schema inside it, matches. */
export function anywhere(matches: (schema: Schema) => boolean): (root: Schema) => boolean {
  const cache = new WeakMap<Schema, boolean>();
  const search = (root: Schema): boolean => {
    const reachable = new Set([root]);
    for (const schema of reachable) {
      if (matches(schema)) return true;
      for (const child of childrenOf(schema)) reachable.add(child);
    }
    return false;
  };
  return (root) => {
    let found = cache.get(root);
    if (found === undefined) cache.set(root, (found = search(root)));
    return found;
  };
}
