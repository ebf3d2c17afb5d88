/** Leader reads of bucket rows that must match a schema. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { z } from "zod";
import { readJson, unreadableRowError } from "./json-rows.ts";

export type TypedRow<T> = { readonly value: T; readonly revision: number };

/** Returns `undefined` for a missing or deleted row. Throws if the row does not match. */
export async function readTyped<T>(
  nc: NatsConnection,
  bucket: string,
  key: string,
  schema: z.ZodType<T>,
): Promise<TypedRow<T> | undefined> {
  const row = await readJson(nc, bucket, key);
  if (row === undefined || row.deleted) return undefined;
  const parsed = schema.safeParse(row.value);
  if (!parsed.success) throw unreadableRowError(key);
  return { value: parsed.data, revision: row.revision };
}
