/** Checks a hosted endpoint's records and events against its contract before they are sent. */
import type { z } from "zod";
import { badRequest } from "../protocol/base/errors.ts";
import type { ClusterDeclaration, SchemaDeclaration } from "../protocol/contract/declare.ts";

/** Throws unless one of the clusters lists the declaration. */
export function declaringCluster(
  clusters: readonly ClusterDeclaration[],
  section: "attributes" | "events",
  { name, schema }: SchemaDeclaration,
): ClusterDeclaration {
  const cluster = clusters.find((each) => each[section]?.some((item) => item.name === name && item.schema === schema));
  if (cluster !== undefined) return cluster;
  throw badRequest(
    "this declaration is not part of the endpoint's contract",
    `pass an object that is listed in a cluster's ${section}`,
  );
}

export function assertMatches(schema: z.ZodType, value: unknown, label: string): void {
  const issue = schema.safeParse(value).error?.issues[0];
  if (issue !== undefined)
    throw badRequest(`${[label, ...issue.path].join(".")}: ${issue.message}`, "see the declared schema");
}
