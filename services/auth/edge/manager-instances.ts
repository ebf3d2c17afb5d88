/**
 * `POST /manager-instances` (§10) lists a user's managers (endpoints that launch agents), so that the user can name one
 * in a token exchange. A listed instance is registered but may not be responding.
 *
 * Invariant: a failed read returns `unavailable`, never an empty list.
 */
import { z } from "zod";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { ManagerInstancesAnswer } from "../../../shared/identity/contract/exchange.ts";
import { ownerToken } from "../../../shared/identity/keys/owner.ts";
import type { Authority } from "../authority/authority-type.ts";
import type { HttpRoute } from "./http.ts";
import { type InFlight, createInFlight } from "./in-flight.ts";
import type { IdentityProvider } from "./idp.ts";
import type { ProbingBudget } from "./probing-budget.ts";
import { type RouteResponse, idTokenRejected, refusalOf, refuse } from "./refusals.ts";

export type ManagerInstancesOptions = {
  readonly space: string;
  readonly ownerSecret: Uint8Array;
  readonly idp: IdentityProvider;
  readonly authority: Pick<Authority, "managersOf">;
  readonly budget: ProbingBudget;
};

/** Concurrent requests. Each one reads every manager gate in the space. */
const MAX_LISTINGS = 32;

const Body = z.strictObject({ space: z.string(), idToken: z.string().min(1) });

/** An authenticated caller is exempt from the limit on failed requests. */
type RouteResult = { readonly answer: RouteResponse; readonly isAuthenticated: boolean };

export function managerInstances(options: ManagerInstancesOptions): HttpRoute["handle"] {
  const inFlight = createInFlight(MAX_LISTINGS);
  return async (body, peer) => {
    const result = await inFlight.limitTotal(() => list(body, inFlight, options));
    return options.budget(result.answer, peer, "isAuthenticated" in result && result.isAuthenticated);
  };
}

async function list(
  body: unknown,
  inFlight: InFlight,
  { space, ownerSecret, idp, authority }: ManagerInstancesOptions,
): Promise<RouteResult> {
  const request = Body.safeParse(body).data;
  if (request?.space !== space) return { answer: MALFORMED, isAuthenticated: false };
  const verified = await idp.verify(request.idToken);
  if (!verified.ok) return { answer: idTokenRejected(verified.fault), isAuthenticated: false };
  const owner = ownerToken(ownerSecret, verified.person.issuer, verified.person.subject);
  const { answer } = await inFlight.limitOwner(owner, async () => ({ answer: await listForOwner(authority, owner) }));
  return { answer, isAuthenticated: true };
}

async function listForOwner(authority: ManagerInstancesOptions["authority"], owner: string): Promise<RouteResponse> {
  try {
    const managers = await authority.managersOf(owner);
    const answer: ManagerInstancesAnswer = {
      managers: managers.map(({ instanceId, epoch, unavailableReason }) =>
        unavailableReason === undefined
          ? { instanceId, epoch, ready: true }
          : { instanceId, epoch, ready: false, reason: unavailableReason },
      ),
    };
    return { status: 200, body: answer };
  } catch (cause) {
    const error = toCotalError(cause);
    // The listener's error handler logs internal errors and responds.
    if (error.code === ErrorCode.Internal) throw cause;
    return refusalOf(error);
  }
}

const MALFORMED = refuse({
  code: ErrorCode.BadRequest,
  reason: "malformed",
  error: "the request has a missing or unknown field, or is for another space",
  next: 'send {"space", "idToken"} with the name of this space',
});
