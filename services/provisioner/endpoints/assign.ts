/** The `endpoint-assign` command: the operator permanently assigns an endpoint name to an owner (§13.2). */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { EndpointAssignAnswer, EndpointAssignArgs } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { EndpointNameRow, endpointKey } from "../../../shared/identity/rows/endpoints.ts";
import type { z } from "zod";
import type { SpaceContext } from "../context.ts";
import { assertCustomEndpointName } from "./endpoint-names.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

export async function endpointAssign(
  { registration, grants }: Pick<SpaceContext, "registration" | "grants">,
  { principal: by }: Caller,
  { endpoint, owner: text, claimReference }: z.infer<typeof EndpointAssignArgs>,
): Promise<z.infer<typeof EndpointAssignAnswer>> {
  assertCustomEndpointName(endpoint);
  if (registration === undefined) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      "endpoint names have no owners in an open space, because it has no authentication",
      "register the endpoint without assigning it",
    );
  }
  const owner = registration.ownerOf(text);
  await registration.ledger.assign({ endpoint, owner, by, ...(claimReference !== undefined && { claimReference }) });
  return { endpoint, owner, claimReference: await claimReferenceOf({ grants }, endpoint, owner) };
}

/** Returns `undefined` unless the name is assigned to this owner. After a restore, it may have another or none. */
export async function claimReferenceOf(
  { grants }: Pick<SpaceContext, "grants">,
  endpoint: string,
  owner: string,
): Promise<string | undefined> {
  const row = await grants?.read("auth", endpointKey.name(endpoint));
  const name = row?.kind === "value" ? EndpointNameRow.safeParse(row.value).data : undefined;
  return name?.owner === owner ? name.claimReference : undefined;
}
