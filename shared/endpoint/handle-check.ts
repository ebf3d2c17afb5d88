/** Asks the provisioner whether the capability handle in a request allows that request. */
import { addBuiltinEndpoint } from "../client/rpc/builtin-digests.ts";
import type { Call } from "../client/rpc/caller.ts";
import { HANDLE_CHECK } from "../grants/commands.ts";
import { EndpointName } from "../protocol/endpoint/names.ts";
import { HANDLE_CHECK_CLUSTER, presentedOn } from "../protocol/signed/delegation-contract.ts";
import type { Responder } from "../serve/answer.ts";

export function handleCheck(call: Call, instanceId: string): Responder["checkHandle"] {
  addBuiltinEndpoint(EndpointName.Provisioner, HANDLE_CHECK_CLUSTER);
  return async (subject, handle) => {
    await call(EndpointName.Provisioner, HANDLE_CHECK, { ...presentedOn(subject, handle), instanceId });
  };
}
