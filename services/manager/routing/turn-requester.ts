/** Finds whom an agent's turn is for. */
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import type { ConfirmRequester } from "../../../shared/endpoints/server/requester.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { confirmingRequesters } from "../../../shared/requests/client/requester.ts";

/**
 * Only a workflow host has a run's credential, and the run's program cannot write an envelope. So the requester in a run's
 * submission is the host's word, and workflows' turns need not wait for the delivery service.
 */
export function confirmingTurnRequesters(call: Call): ConfirmRequester {
  const confirm = confirmingRequesters(call);
  return async (claim) => {
    const { caller, madeFor } = claim;
    const stated = madeFor.kind === "run" && isRunActor(caller.principal.actor) ? madeFor.requester : undefined;
    return stated ?? confirm(claim);
  };
}
