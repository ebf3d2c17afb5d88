/**
 * `POST /retire-lifecycle` (§13.1): lets the operator retire an agent's lifecycle when the manager that launched it is
 * gone.
 *
 * Invariants
 * 1. It is served only on the loopback listener and requires the access secret.
 * 2. It never revokes a grant. Unless this lifecycle's grant is already revoked, the request is rejected before any
 *    write. Otherwise it runs the same retirement operation as every other caller.
 */
import { z } from "zod";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { principal } from "../../../shared/core/contract/principals.ts";
import { RetireLifecycleArgs } from "../../../shared/identity/contract/shapes.ts";
import { ExchangePath } from "../../../shared/identity/contract/exchange.ts";
import type { ActorAdministration } from "../authority/authority-type.ts";
import type { HttpRoute } from "./http.ts";
import { createInFlight } from "./in-flight.ts";
import { type RouteResponse, refusalOf, refuse } from "./refusals.ts";

export type RetireRouteOptions = {
  readonly space: string;
  readonly authority: Pick<ActorAdministration, "retireRevoked">;
};

/** Concurrent requests. Each may have to wait for confirmation that the actor is disconnected. */
const MAX_RETIREMENTS = 16;

const Body = z.strictObject({ space: z.string(), ...RetireLifecycleArgs.shape });

export function retireLifecycleRoute({ space, authority }: RetireRouteOptions): HttpRoute {
  const inFlight = createInFlight(MAX_RETIREMENTS);
  const retire = async (body: unknown): Promise<RouteResponse> => {
    const request = Body.safeParse(body).data;
    if (request?.space !== space) return MALFORMED;
    try {
      return {
        status: 200,
        body: await authority.retireRevoked(principal(request.owner, request.actor), request.lifecycleUid),
      };
    } catch (cause) {
      const error = toCotalError(cause);
      // The listener's error handler logs internal errors and responds.
      if (error.code === ErrorCode.Internal) throw cause;
      return refusalOf(error);
    }
  };
  return {
    method: "POST",
    path: ExchangePath.RetireLifecycle,
    guarded: true,
    handle: async (body) => (await inFlight.limitTotal(async () => ({ answer: await retire(body) }))).answer,
  };
}

const MALFORMED = refuse({
  code: ErrorCode.BadRequest,
  reason: "malformed",
  error: "the request has a missing or unknown field, or is for another space",
  next: 'send {"space", "owner", "actor", "lifecycleUid"} with the name of this space',
});
