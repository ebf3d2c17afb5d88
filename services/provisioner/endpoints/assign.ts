/** The `endpoint-assign` command: the operator permanently assigns an endpoint name to an owner (§13.2). */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { EndpointAssignAnswer, EndpointAssignArgs } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { z } from "zod";
import type { SpaceContext } from "../context.ts";
import { assertCustomEndpointName } from "./endpoint-names.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

export async function endpointAssign(
  { registration }: Pick<SpaceContext, "registration">,
  { principal: by }: Caller,
  { endpoint, owner: text }: z.infer<typeof EndpointAssignArgs>,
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
  await registration.ledger.assign({ endpoint, owner, by });
  return { endpoint, owner };
}
