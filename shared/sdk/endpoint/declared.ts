/** Checks a hosted endpoint's records and events against its contract before they are sent. */
import type { z } from "zod";
import { badRequest } from "../../core/contract/errors.ts";
import { assertExactJson, formatPath } from "../../core/contract/exact-json.ts";
import type { ClusterDeclaration, SchemaDeclaration } from "../../endpoints/contract/schema/declare.ts";
import { parseOutgoing } from "../../endpoints/server/user-schema/values.ts";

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

/** Returns the value to store: without undeclared fields, and with defaults. */
export async function parseDeclared(schema: z.ZodType, value: unknown, label: string): Promise<unknown> {
  const { data, error } = await parseOutgoing(schema, value);
  const issue = error?.issues[0];
  if (issue !== undefined) {
    throw badRequest(`${formatPath(label, issue.path)}: ${issue.message}`, "see the declared schema");
  }
  assertExactJson(data, label);
  return data ?? null;
}
