/**
 * Lets a released built-in command take a new argument.
 *
 * Invariants
 * 1. A daemon publishes the latest input schema, and also accepts the digest of each earlier one.
 * 2. A caller sends the digest of the earliest schema that has all its arguments. An older daemon therefore rejects
 *    exactly the requests that it cannot honour, and an upgrade does not change the fingerprint of a submission.
 */
import type { z } from "zod";
import { isObject } from "../../../core/contract/json.ts";

const REVISIONS = new WeakMap<z.core.$ZodType, number>();

/**
 * Makes an optional field that the given `revision` of the command's cluster adds. Use it only directly in the
 * command's input, which must be a `z.strictObject`. Registration requires a default for a new field, so the published
 * default is `null`, which means the same as omitting the field.
 */
export function added<T extends z.ZodType>(revision: number, field: T) {
  const optional = field
    .nullable()
    .transform((value) => value ?? undefined)
    .optional();
  REVISIONS.set(optional, revision);
  return optional;
}

/** The revision that added a field, or 0 if the command always had it. */
export const revisionOf = (field: z.core.$ZodType): number => REVISIONS.get(field) ?? 0;

export type AddedField = { readonly name: string; readonly revision: number };

const fieldsOf = (input: z.ZodType | undefined) =>
  Object.entries<z.core.$ZodType>((input as z.ZodObject | undefined)?.shape ?? {});

export const addedFields = (input: z.ZodType | undefined): AddedField[] =>
  fieldsOf(input)
    .map(([name, field]) => ({ name, revision: revisionOf(field) }))
    .filter(({ revision }) => revision > 0);

/** Those of `fields` that `args` sets. */
export const usedFields = (fields: readonly AddedField[], args: unknown): AddedField[] =>
  fields.filter(({ name }) => isObject(args) && args[name] !== undefined);

/** The input schema as it was at a revision. */
export function inputAt(input: z.ZodType | undefined, revision: number): z.ZodType | undefined {
  if (addedFields(input).every((field) => field.revision <= revision)) return input;
  const shape = Object.fromEntries(fieldsOf(input).filter(([, field]) => revisionOf(field) <= revision));
  const object = input as z.ZodObject;
  return object.clone({ ...object.def, shape });
}
