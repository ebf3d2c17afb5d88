/** Compiles the Zod schemas that a process uses often. Compiling takes milliseconds, which a short command would lose. */
import { z } from "zod";

const COMPILE_AFTER = 200;
const schemas = new WeakMap<z.ZodType, { uses: number; fastest: z.ZodType }>();

/** Returns an equivalent of `schema`. Its refinements must be pure, because they may run twice for invalid input. */
export function hotSchema<Schema extends z.ZodType>(schema: Schema): Schema {
  let entry = schemas.get(schema);
  if (entry === undefined) schemas.set(schema, (entry = { uses: 0, fastest: schema }));
  entry.uses += 1;
  if (entry.uses === COMPILE_AFTER) entry.fastest = z.compile(schema);
  return entry.fastest as Schema;
}
