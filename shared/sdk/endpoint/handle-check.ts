/** Asks the provisioner whether the capability handle in a request allows that request. */
import { addBuiltinEndpoint } from "../../endpoints/client/builtin-digests.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import { HANDLE_CHECK } from "../../core/contract/command-names.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { HANDLE_CHECK_CLUSTER, presentedOn } from "../../delegation/contract/commands.ts";
import type { Responder } from "../../endpoints/server/answer.ts";

export function handleCheck(call: Call, instanceId: string): Responder["checkHandle"] {
  addBuiltinEndpoint(EndpointName.Provisioner, HANDLE_CHECK_CLUSTER);
  return async (subject, handle) => {
    await call(EndpointName.Provisioner, HANDLE_CHECK, { ...presentedOn(subject, handle), instanceId });
  };
}
