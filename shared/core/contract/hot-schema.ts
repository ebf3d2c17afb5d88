/**
 * Compiles a Zod schema to a faster form once it has been used often. Compiling takes milliseconds, so doing it at
 * first use would slow down short CLI commands.
 */
import { z } from "zod";

const COMPILE_AFTER_USES = 200;
const schemas = new WeakMap<z.ZodType, { uses: number; fastest: z.ZodType }>();

/** Returns an equivalent of `schema`. Its refinements must be pure, because they may run twice for invalid input. */
export function withFastPath<Schema extends z.ZodType>(schema: Schema): Schema {
  let entry = schemas.get(schema);
  if (entry === undefined) schemas.set(schema, (entry = { uses: 0, fastest: schema }));
  entry.uses += 1;
  if (entry.uses === COMPILE_AFTER_USES) entry.fastest = z.compile(schema);
  return entry.fastest as Schema;
}
