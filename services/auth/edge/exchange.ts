/**
 * The token exchange (§10): trades an ID token or an agent's secret for a bearer of this space.
 *
 * Steps: parse, authenticate, apply limits, authorise the view, enrol the actor durably, sign the bearer, then check
 * the ledger again before returning it.
 *
 * Invariants
 * 1. A request rejected before enrolment writes nothing. Views are authorised before enrolment.
 * 2. A rate-limited actor or owner gets a 429, which is not charged to any limit.
 * 3. On the public listener, failures to find a manager for the caller have their own rate limit (`selection-windows.ts`).
 * 4. A bearer never outlives its root credential, `MAX_BEARER_SECONDS`, or what its view depends on: the attach session
 *    of a `session-caller`, or the ID token of a `dm-reader`.
 * 5. A bearer that can read an inbox is returned only once that inbox is awake until the bearer expires.
 */
import { secretExpiry } from "../authority/enrol.ts";
import { CotalError, ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import {
  type Caller,
  type Principal,
  type RandomBytes,
  dotForm,
  principal,
} from "../../../shared/core/contract/principals.ts";
import type { ExchangeAnswer } from "../../../shared/identity/contract/exchange.ts";
import {
  ListenerKind,
  AuthenticationKind,
  VIEWS,
  View,
  type ViewClaim,
} from "../../../shared/endpoints/contract/wire/views.ts";
import {
  type BearerClaims,
  type BearerSigner,
  MAX_BEARER_SECONDS,
  signBearer,
} from "../../../shared/identity/keys/bearer.ts";
import { base64url } from "../../../shared/core/keys/nats-jwt.ts";
import { ownerToken } from "../../../shared/identity/keys/owner.ts";
import type { Authority, SignIn } from "../authority/authority-type.ts";
import type { ConnectLimits } from "./connect-limits.ts";
import { type ParsedExchange, type RequestedView, parseExchange } from "./exchange-request.ts";
import type { Peer } from "./http.ts";
import { type InFlight, createInFlight } from "./in-flight.ts";
import { type DmReaderVerifier, type IdentityProvider, ProofFault } from "./idp.ts";
import type { ProbingBudget } from "./probing-budget.ts";
import {
  type RouteResponse,
  idTokenRejected,
  rateLimited,
  refusalOf,
  refuse,
  selectionRefused,
  retryLaterResponse,
} from "./refusals.ts";
import type { SelectionWindows } from "./selection-windows.ts";
import type { FullStore } from "./full-store.ts";
import type { Profile } from "../../../shared/identity/contract/profile.ts";
import { grantAdvice } from "../../../shared/core/contract/grant-advice.ts";
import { isPassedOn } from "../../../shared/user-services/rows.ts";

export type ExchangeOptions = {
  readonly space: string;
  /** HMAC key for deriving owner tokens. */
  readonly ownerSecret: Uint8Array;
  readonly idp: IdentityProvider;
  /** Verifies `dm-reader` ID tokens, which only allow reading one inbox. That view is disabled without it. */
  readonly dmReader?: DmReaderVerifier;
  readonly authority: Pick<Authority, "enrol" | "assertNotTakenOver" | "check" | "verifyAgentSecret" | "chooseView">;
  /** Resolves once the lifecycle's inbox is awake, and will stay so until that Unix time. */
  readonly keepInboxAwake: (owner: Caller, expires: number) => Promise<void>;
  /** Shared with this space's callout. */
  readonly limits: Pick<ConnectLimits, "limited">;
  readonly fullStore?: FullStore | undefined;
  readonly bearer: { readonly issuer: string; readonly audience: string; readonly signer: BearerSigner };
  /** The sentinel credential that clients present with their bearer. It is not secret. */
  readonly sentinel: string;
  readonly servers?: readonly string[];
  /** Limits failed unauthenticated requests per address. Shared by all routes of the listener. */
  readonly budget: ProbingBudget;
  readonly windows: SelectionWindows;
  readonly maxInFlight?: number;
  /** Epoch milliseconds. */
  readonly now: () => number;
  /** Monotonic milliseconds. */
  readonly clock: () => number;
  readonly random: RandomBytes;
  readonly onEvent: (event: ExchangeEvent) => void;
};

/** `result` is `ok` or one of a fixed set of rejection reasons. */
export type ExchangeEvent = {
  readonly result: string;
  readonly principal?: string;
  readonly milliseconds: number;
  readonly cause?: unknown;
};

export type Exchange = (body: unknown, peer: Peer) => Promise<RouteResponse>;

export const DEFAULT_MAX_EXCHANGES = 128;

/** `who` is set once the caller is authenticated. */
type RouteResult = {
  readonly answer: RouteResponse;
  readonly result: string;
  readonly who?: Principal;
  readonly cause?: unknown;
};

export function createExchange(options: ExchangeOptions): Exchange {
  const { clock, budget, onEvent, maxInFlight = DEFAULT_MAX_EXCHANGES } = options;
  const inFlight = createInFlight(maxInFlight);
  return async (body, peer) => {
    const startedAt = clock();
    const handled: RouteResult = await inFlight.limitTotal(() => exchange(body, peer.listener, inFlight, options));
    const { answer, result, who, cause } = handled;
    const principal = who === undefined ? {} : { principal: dotForm(who) };
    onEvent({ result, milliseconds: clock() - startedAt, ...principal, ...(cause === undefined ? {} : { cause }) });
    return budget(answer, peer, who !== undefined);
  };
}

async function exchange(
  body: unknown,
  listener: ListenerKind,
  inFlight: InFlight,
  options: ExchangeOptions,
): Promise<RouteResult> {
  const request = parseExchange(body, options.space);
  if ("answer" in request) return request;
  const caller = await authenticate(request, options);
  if ("answer" in caller) return caller;
  const { who } = caller;
  const exceeded = options.limits.limited(who);
  if (exceeded !== undefined) return { answer: rateLimited(exceeded), result: "rate-limited", who };
  try {
    options.fullStore?.assertRoom();
    const handled: RouteResult = await inFlight.limitOwner(who.owner, () =>
      serveAuthenticated(request, listener, caller, options),
    );
    return { ...handled, who };
  } catch (cause) {
    return errorResult(cause, who);
  }
}

async function serveAuthenticated(
  request: ParsedExchange,
  listener: ListenerKind,
  caller: AuthenticatedCaller,
  options: ExchangeOptions,
): Promise<RouteResult> {
  const viewResult =
    request.view === undefined ? NO_VIEW : await authoriseView(request.view, listener, caller, options);
  if ("answer" in viewResult) return viewResult;
  return { answer: await issueBearer(caller, viewResult.claim, options), result: "ok" };
}

function errorResult(cause: unknown, who?: Principal): RouteResult {
  const error = toCotalError(cause);
  const loggedCause = error.code === ErrorCode.Internal ? { cause } : {};
  return { answer: refusalOf(error), result: error.code, ...(who === undefined ? {} : { who }), ...loggedCause };
}

type AuthenticatedCaller = {
  readonly who: Principal;
  readonly signIn: SignIn;
  /** The lifecycle that a `dm-reader` token is bound to, and the token's expiry in Unix seconds. */
  readonly dmReader?: { readonly lifecycleUid: string; readonly expires: number };
};

async function authenticate(
  { actor, presented }: ParsedExchange,
  options: ExchangeOptions,
): Promise<AuthenticatedCaller | RouteResult> {
  const { authority, space, idp, dmReader, ownerSecret } = options;
  if (presented.kind === AuthenticationKind.Agent) {
    const who = principal(presented.owner, actor);
    try {
      await authority.verifyAgentSecret(who, presented.secret);
    } catch (cause) {
      return errorResult(cause);
    }
    return { who, signIn: { by: "agent", secret: presented.secret } };
  }
  const person = (
    identity: { readonly issuer: string; readonly subject: string },
    profile?: Profile,
  ): AuthenticatedCaller => ({
    who: principal(ownerToken(ownerSecret, identity.issuer, identity.subject), actor),
    signIn: { by: "person", ...identity, name: actor, ...(profile && { profile }) },
  });
  if (presented.kind === AuthenticationKind.Person) {
    const verified = await idp.verify(presented.idToken);
    return verified.ok ? person(verified.person, verified.profile) : invalidToken(verified.fault);
  }
  if (dmReader === undefined) return NO_DM_READER;
  const verified = await dmReader.verify(presented.idToken);
  if (!verified.ok) return invalidToken(verified.fault);
  // The token is bound to one actor's inbox in one space (§10).
  if (verified.actor !== actor || verified.space !== space) return invalidToken(ProofFault.Purpose);
  const { lifecycleUid, expires } = verified;
  // An expired token still verifies within the clock tolerance, but its bearer would be unusable.
  if (expires * 1000 <= options.now()) return invalidToken(ProofFault.Expired);
  return { ...person(verified.person), dmReader: { lifecycleUid, expires } };
}

const invalidToken = (fault: ProofFault): RouteResult => ({ answer: idTokenRejected(fault), result: `proof-${fault}` });

const NO_VIEW: { readonly claim: ViewClaim } = { claim: {} };

async function authoriseView(
  requested: RequestedView,
  listener: ListenerKind,
  { who, signIn, dmReader }: AuthenticatedCaller,
  { authority, windows }: ExchangeOptions,
): Promise<{ readonly claim: ViewClaim } | RouteResult> {
  // Each view lists the listeners that offer it and the kinds of credential that may request it.
  const { listeners, proof: credentialKinds } = VIEWS[requested.view];
  if (!listeners.includes(listener))
    return refusedView("view-face", PermissionDenied, "is not issued on this listener");
  const credentialKind = dmReader === undefined ? signIn.by : AuthenticationKind.DmReader;
  if (!credentialKinds.includes(credentialKind))
    return refusedView("view-proof", PermissionDenied, "is not available with this kind of credential");
  const limitKey = selectionLimitKey(requested, listener, who, signIn.by);
  const wait = limitKey === undefined ? 0 : windows.wait(...limitKey);
  if (limitKey !== undefined && wait > 0)
    return { answer: retryLaterResponse(wait, `selection-${limitKey[1]}`), result: "selection-window" };
  const lifecycleUid = dmReader?.lifecycleUid ?? "";
  const request = requested.view === View.DmReader ? { view: requested.view, lifecycleUid } : requested;
  const viewResult = await authority.chooseView(who, signIn.by, request);
  if (viewResult.ok) return viewResult;
  if (viewResult.selection !== undefined) {
    if (limitKey !== undefined) windows.recordFailure(...limitKey);
    return { answer: selectionRefused(viewResult.selection, viewResult.reason), result: viewResult.selection };
  }
  const { scope } = VIEWS[requested.view];
  const next = scope === undefined ? "check the grant with cotal actor list" : grantAdvice(who, "capability", scope);
  throw new CotalError(viewResult.code, viewResult.reason, { next });

  function refusedView(reason: string, code: ErrorCode, detail: string): RouteResult {
    const error = `the view ${requested.view} ${detail}`;
    return {
      answer: refuse({ code, reason, error, next: "see docs/reference/profiles.md for the requirements of each view" }),
      result: reason,
    };
  }
}

/**
 * Returns the key for counting failures to find a manager, or `undefined` if that limit does not apply (§10). A
 * `pinned` request names a manager instance, and an `unpinned` one lets the auth service select it.
 */
function selectionLimitKey(
  request: RequestedView,
  listener: ListenerKind,
  who: Principal,
  by: SignIn["by"],
): Parameters<SelectionWindows["recordFailure"]> | undefined {
  if (listener !== ListenerKind.Public || request.view !== View.ManagerCaller) return undefined;
  return [by === "person" ? who.owner : dotForm(who), request.managerInstanceId === undefined ? "unpinned" : "pinned"];
}

async function issueBearer(
  { who, signIn, dmReader }: AuthenticatedCaller,
  claim: ViewClaim,
  options: ExchangeOptions,
): Promise<RouteResponse> {
  const { authority, bearer, now, random, sentinel, servers } = options;
  const enrolled = await authority.enrol(who, signIn, { mustWrite: options.fullStore?.mayBeFull() });
  const { uid, credentialId, actor, rootExpires } = enrolled;
  const iat = Math.floor(now() / 1000);
  const exp = Math.min(
    iat + MAX_BEARER_SECONDS,
    rootExpires,
    signIn.by === "agent" ? secretExpiry(actor) : Infinity,
    dmReader?.expires ?? Infinity,
    claim.view === View.SessionCaller ? claim.session.exp : Infinity,
  );
  const claims: BearerClaims = {
    iss: bearer.issuer,
    aud: bearer.audience,
    iat,
    exp,
    jti: base64url(random(16)),
    act: { ...who, lifecycleUid: uid, credentialId, name: actor.name, ...claim },
  };
  const signed = signBearer(claims, bearer.signer);
  const readsInbox = claim.view === undefined || claim.view === View.DmReader;
  if (readsInbox) await options.keepInboxAwake({ principal: who, uid }, exp);
  // Catch any change to the ledger made while the bearer was being signed.
  const checked = await authority.check(claims.act);
  if (!checked.ok) {
    await authority.assertNotTakenOver(who, enrolled);
    throw new CotalError(checked.code, checked.reason, { next: "ask the operator of the space: cotal actor list" });
  }
  const { allowSubscribe, allowPublish, capabilities, role } = actor;
  const [services, passedOnServices] = [checked.serviceCommands, checked.serviceCommands?.filter(isPassedOn)].map(
    (commands) => commands && [...new Set(commands.map(({ endpoint }) => endpoint))],
  );
  const body: ExchangeAnswer = {
    bearer: signed,
    expiresAt: exp,
    ...who,
    lifecycleUid: uid,
    sentinel,
    ...(servers === undefined ? {} : { servers: [...servers] }),
    ...(claim.view === undefined
      ? { grant: { allowSubscribe, allowPublish, capabilities, role, services, passedOnServices } }
      : {}),
  };
  return { status: 200, body };
}

const { PermissionDenied } = ErrorCode;

const NO_DM_READER: RouteResult = {
  answer: refuse({
    code: ErrorCode.Unimplemented,
    reason: "view-unissued",
    error: "the dm-reader view has no configured audience",
    next: "set COTAL_IDP_DM_READER_AUDIENCE",
  }),
  result: "view-unissued",
};
