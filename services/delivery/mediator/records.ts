/**
 * The `records` read: lists one kind of row (a key prefix) from the records bucket. Its input schema, `RecordsArgs`,
 * accepts only the kinds that every client may read.
 */
import type { z } from "zod";
import type { RecordsAnswer, RecordsArgs } from "../../../shared/messaging/contract/reads-shapes.ts";
import type { Mediator } from "./dependencies.ts";
import { snapshot } from "./snapshot.ts";

const PAGE = 500;

export async function records(
  mediator: Mediator,
  { kind, cursor }: z.infer<typeof RecordsArgs>,
): Promise<z.infer<typeof RecordsAnswer>> {
  const { rows, ...next } = await snapshot(mediator, mediator.names.bucket.records, {
    filter: `${kind}.>`,
    limit: PAGE,
    ...(cursor === undefined ? {} : { cursor }),
  });
  return { records: [...rows], ...next };
}
