/** Many clients and models send `null` for each argument that they mean to leave out. */
import { z } from "zod";
import { isObject } from "../core/contract/json.ts";

/** Makes a tool's schema read an argument that is `null` as absent. The schema that clients see stays the same. */
export const nullAsAbsent = <T>(schema: z.ZodType<T>): z.ZodType<T> =>
  z.preprocess((value) => withoutNulls(schema, value), schema);

/** It follows the schema, so a `null` inside a user's own JSON stays. */
function withoutNulls(schema: unknown, value: unknown): unknown {
  if (schema instanceof z.ZodOptional) return withoutNulls(schema.unwrap(), value);
  if (schema instanceof z.ZodArray && Array.isArray(value))
    return value.map((item) => withoutNulls(schema.element, item));
  if (!(schema instanceof z.ZodObject) || !isObject(value)) return value;
  const given = Object.entries(value).filter(([, field]) => field !== null);
  return Object.fromEntries(given.map(([name, field]) => [name, withoutNulls(schema.shape[name], field)]));
}
