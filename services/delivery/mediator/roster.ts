/** The `roster` read (§6): pages of raw presence records, which the client validates. */
import type { z } from "zod";
import type { RosterAnswer, RosterArgs } from "../../../shared/messaging/contract/reads-shapes.ts";
import type { Mediator } from "./dependencies.ts";
import { snapshot } from "./snapshot.ts";

const DEFAULT_LIMIT = 500;

export async function roster(
  mediator: Mediator,
  { limit = DEFAULT_LIMIT, cursor }: z.infer<typeof RosterArgs>,
): Promise<z.infer<typeof RosterAnswer>> {
  const page = await snapshot(mediator, mediator.names.bucket.presence, {
    limit,
    ...(cursor === undefined ? {} : { cursor }),
  });
  const records = page.rows.map(({ key, value }) => ({ key, value }));
  return { records, ...(page.cursor === undefined ? {} : { cursor: page.cursor }) };
}
