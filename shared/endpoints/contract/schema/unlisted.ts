/** Lets a released built-in command return a new field. */
import type { z } from "zod";

const UNLISTED = new WeakSet<z.core.$ZodType>();

/**
 * Makes an optional field that is left out of the published schema. Installed clients send the digest of the schema
 * that they were built with, and would be rejected if it changed. Use it only in a `z.object`, whose published schema
 * allows further fields. The exception is an argument of an input that is a union, where `added` cannot be used. An older
 * daemon then refuses the argument in a `z.strictObject`, and ignores it in a `z.object`.
 */
export function unlisted<T extends z.ZodType>(field: T): z.ZodOptional<T> {
  const optional = field.optional();
  UNLISTED.add(optional);
  return optional;
}

export const isUnlisted = (field: z.core.$ZodType): boolean => UNLISTED.has(field);
