/**
 * The routes that close a session without a broker connection (§13.6). They authenticate the caller, and forward to the
 * primary, which checks that the caller is a party to the session.
 *
 * Invariants
 * 1. A party presents a bearer token that could connect now. A token with a view is refused, unless it is the
 *    `session-caller` token of this session.
 * 2. The operator's route is served only on the loopback listener, and requires the access secret.
 */
import { z } from "zod";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import {
  DELEGATION_CLUSTER,
  type ForwardedCloseArgs,
  SessionCloseArgs,
} from "../../../shared/delegation/contract/commands.ts";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { ListenerKind, View } from "../../../shared/endpoints/contract/wire/views.ts";
import { CompactToken, ExchangePath } from "../../../shared/identity/contract/exchange.ts";
import { type BearerScope, verifyBearer } from "../../../shared/identity/keys/bearer.ts";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import type { Authority } from "../authority/authority-type.ts";
import type { ConnectLimits } from "./connect-limits.ts";
import type { HttpRoute } from "./http.ts";
import { createInFlight } from "./in-flight.ts";
import type { ProbingBudget } from "./probing-budget.ts";
import { type RouteResponse, rateLimited, refusalOf, refuse } from "./refusals.ts";

export type SessionCloseOptions = {
  readonly space: string;
  readonly bearer: Omit<BearerScope, "nowSeconds">;
  readonly authority: Pick<Authority, "check">;
  readonly limits: ConnectLimits;
  readonly budget: ProbingBudget;
  /** Calls the primary. */
  readonly call: Call;
};

/** Concurrent requests per listener. Each waits for confirmation that both sides are disconnected. */
const MAX_CLOSINGS = 8;
const DEADLINE_MS = 25_000;

const OperatorBody = z.strictObject({ space: z.string(), sessionId: SessionCloseArgs.shape.sessionId });
const PartyBody = OperatorBody.extend({ bearer: CompactToken });

export function sessionCloseRoutes(options: SessionCloseOptions, listener: ListenerKind): HttpRoute[] {
  const inFlight = createInFlight(MAX_CLOSINGS);
  const close = async (args: ForwardedCloseArgs): Promise<RouteResponse> =>
    (await inFlight.limitTotal(async () => ({ answer: await forward(options, args) }))).answer;
  const forParty: HttpRoute = {
    method: "POST",
    path: ExchangePath.SessionClose,
    guarded: false,
    handle: async (body, peer) => {
      const args = await authenticate(options, body);
      if (!("status" in args)) return close(args);
      return options.budget(args, peer, args !== MALFORMED && args !== INVALID_BEARER);
    },
  };
  const forOperator: HttpRoute = {
    method: "POST",
    path: ExchangePath.OperatorSessionClose,
    guarded: true,
    handle: async (body) => {
      const request = OperatorBody.safeParse(body).data;
      return request?.space === options.space ? close({ sessionId: request.sessionId }) : MALFORMED;
    },
  };
  return listener === ListenerKind.Loopback ? [forParty, forOperator] : [forParty];
}

async function authenticate(options: SessionCloseOptions, body: unknown): Promise<ForwardedCloseArgs | RouteResponse> {
  const request = PartyBody.safeParse(body).data;
  if (request?.space !== options.space) return MALFORMED;
  const { sessionId } = request;
  const verified = verifyBearer(request.bearer, { ...options.bearer, nowSeconds: nowSeconds() });
  if (!verified.ok) return INVALID_BEARER;
  const { act } = verified.claims;
  const isOfThisSession = act.view === View.SessionCaller && act.session.sessionId === sessionId;
  if (act.view !== undefined && !isOfThisSession) return INVALID_BEARER;
  const who = { owner: act.owner, actor: act.actor };
  const exceeded = options.limits.chargePrincipal(who);
  if (exceeded !== undefined) return rateLimited(exceeded);
  const checked = await options.authority.check(act);
  if (!checked.ok) return refusalOf(notExecuted(checked.code, checked.reason, "get a new bearer token, and try again"));
  return { sessionId, party: { ...who, uid: act.lifecycleUid } };
}

async function forward({ call }: SessionCloseOptions, args: ForwardedCloseArgs): Promise<RouteResponse> {
  try {
    await callBuiltin(call, DELEGATION_CLUSTER, "session-close-forwarded", args, { deadlineMs: DEADLINE_MS });
    return { status: 200, body: {} };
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
  next: 'send {"space", "sessionId"} with the name of this space, and as a party also "bearer"',
});

const INVALID_BEARER = refuse({
  code: ErrorCode.Unauthenticated,
  reason: "bearer",
  error: "the bearer token is invalid, has expired, or is for another purpose",
  next: `get one from ${ExchangePath.Exchange}, without a view`,
});
