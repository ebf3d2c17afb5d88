/**
 * The `POST /chat-session/open|bearer|retire` routes (§10).
 *
 * Each route parses the body, verifies the ID token, derives the owner, applies limits, then acts on the session. The
 * client generates a random "holder secret" that proves the session is its own. `open` takes the hash of that secret
 * and a recent ID token. `bearer` and `retire` take the secret itself and an ID token.
 *
 * Invariants
 * 1. The owner is derived from the ID token. A request that specifies an owner, actor, UID, scope, view or profile is
 *    rejected before the token is verified.
 * 2. Every error response has an outcome: `not-executed`, `executed` or `unknown`.
 * 3. Only the hash of the holder secret is passed on.
 */
import { createHash } from "node:crypto";
import type { z } from "zod";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm, principal } from "../../../shared/core/contract/principals.ts";
import {
  type ChatOpenAnswer,
  ChatHolderRequest,
  ChatOpenRequest,
  type ChatRetireAnswer,
  ChatSessionPath,
} from "../../../shared/identity/contract/chat-sessions.ts";
import type { ExchangeAnswer } from "../../../shared/identity/contract/exchange.ts";
import { CHAT_PARENT } from "../../../shared/identity/rows/chat-sessions.ts";
import { ownerToken } from "../../../shared/identity/keys/owner.ts";
import type { Chat } from "../authority/chat/chat.ts";
import type { ChatEvent } from "../telemetry/chat.ts";
import type { ConnectLimits } from "./connect-limits.ts";
import { invalidRequest } from "./exchange-request.ts";
import type { HttpRoute } from "./http.ts";
import { type InFlight, createInFlight } from "./in-flight.ts";
import type { IdentityProvider } from "./idp.ts";
import type { ProbingBudget } from "./probing-budget.ts";
import { type RouteResponse, idTokenRejected, rateLimited, refusalOf, refuse } from "./refusals.ts";

export type ChatRouteOptions = {
  readonly space: string;
  readonly ownerSecret: Uint8Array;
  readonly idp: IdentityProvider;
  readonly chat: Chat;
  /** Shared with this space's callout. */
  readonly limits: Pick<ConnectLimits, "limited">;
  /** Replaces an error response with a 429 once its address has sent too many failed, unauthenticated requests. */
  readonly budget: ProbingBudget;
  readonly sentinel: string;
  readonly servers?: readonly string[];
  /** Maximum age of the ID token that opens a session. */
  readonly maxTokenAgeSeconds: number;
  readonly maxInFlight?: number;
  /** Epoch milliseconds. */
  readonly now: () => number;
  /** Monotonic milliseconds. */
  readonly clock: () => number;
  readonly onEvent: (event: ChatEvent) => void;
};

/** Concurrent requests. A low limit is enough because each owner's sessions are opened one at a time. */
const DEFAULT_MAX_CHATS = 64;

type AuthenticatedUser = { readonly owner: string; readonly idTokenExpires: number };
type Success = { readonly body: object; readonly who: Principal };

type CommonFields = Pick<ChatHolderRequest, "space" | "idToken">;

/** `fieldList` names the request's fields, for error messages. */
type RouteSpec<R> = {
  readonly path: ChatSessionPath;
  readonly request: z.ZodType<R>;
  readonly fieldList: string;
  readonly needsRecentToken: boolean;
  /** Returns the principal whose rate limits apply. */
  readonly who: (request: R, owner: string) => Promise<Principal>;
  readonly run: (request: R, person: AuthenticatedUser) => Promise<Success>;
};

type RouteResult = {
  readonly answer: RouteResponse;
  readonly result: string;
  readonly who?: Principal;
  readonly cause?: unknown;
};

export function chatRoutes(options: ChatRouteOptions): readonly HttpRoute[] {
  const inFlight = createInFlight(options.maxInFlight ?? DEFAULT_MAX_CHATS);
  return [
    route(openRoute(options), options, inFlight),
    route(bearerRoute(options), options, inFlight),
    route(retireRoute(options), options, inFlight),
  ];
}

function openRoute({ chat }: ChatRouteOptions): RouteSpec<ChatOpenRequest> {
  return {
    path: ChatSessionPath.Open,
    request: ChatOpenRequest,
    fieldList: "space, idToken, holderHash, and optionally name, allowSubscribe, allowPublish and lifeSeconds",
    needsRecentToken: true,
    // The session has no actor yet, so the limits of the user's own actor apply.
    who: (_, owner) => Promise.resolve(principal(owner, CHAT_PARENT)),
    run: async ({ holderHash, lifeSeconds, ...request }, { owner }) => {
      const wanted = { name: request.name, allowSubscribe: request.allowSubscribe, allowPublish: request.allowPublish };
      const opened = await chat.open({ owner, holderHash, lifeSeconds, ...wanted });
      const { actor, lifecycleUid, name, exp, allowSubscribe, allowPublish } = opened;
      const body: ChatOpenAnswer = {
        owner,
        actor,
        lifecycleUid,
        name,
        allowSubscribe,
        allowPublish,
        expiresAt: exp,
      };
      return { body, who: opened };
    },
  };
}

function bearerRoute({ chat, sentinel, servers }: ChatRouteOptions): RouteSpec<ChatHolderRequest> {
  return {
    path: ChatSessionPath.Bearer,
    ...holderRouteDefaults(chat),
    run: async ({ holderSecret }, { owner, idTokenExpires }) => {
      const holder = await chat.holder({ owner, holderHash: hashOf(holderSecret) });
      const { bearer, expires } = await chat.bearer(holder, idTokenExpires);
      const { actor, lifecycleUid } = holder;
      const body: ExchangeAnswer = {
        bearer,
        expiresAt: expires,
        owner,
        actor,
        lifecycleUid,
        sentinel,
        ...(servers === undefined ? {} : { servers: [...servers] }),
      };
      return { body, who: holder };
    },
  };
}

function retireRoute({ chat }: ChatRouteOptions): RouteSpec<ChatHolderRequest> {
  return {
    path: ChatSessionPath.Retire,
    ...holderRouteDefaults(chat),
    run: async ({ holderSecret }, { owner }) => {
      const { holder, remains } = await chat.retire({ owner, holderHash: hashOf(holderSecret) });
      const { actor, lifecycleUid } = holder;
      const body: ChatRetireAnswer = {
        owner,
        actor,
        lifecycleUid,
        settled: remains === undefined,
        ...(remains === undefined ? {} : { remains }),
      };
      return { body, who: holder };
    },
  };
}

function holderRouteDefaults(chat: Chat) {
  return {
    request: ChatHolderRequest,
    fieldList: "only space, idToken and holderSecret",
    needsRecentToken: false,
    who: ({ holderSecret }: ChatHolderRequest, owner: string): Promise<Principal> =>
      chat.holder({ owner, holderHash: hashOf(holderSecret) }),
  };
}

const hashOf = (secret: string): string => createHash("sha256").update(secret).digest("hex");

function route<R extends CommonFields>(spec: RouteSpec<R>, options: ChatRouteOptions, inFlight: InFlight): HttpRoute {
  const { clock, budget, onEvent } = options;
  return {
    method: "POST",
    path: spec.path,
    // On the loopback listener, the route requires the access secret.
    guarded: true,
    handle: async (body, peer) => {
      const startedAt = clock();
      const handled: RouteResult = await inFlight.limitTotal(() => serve(body, spec, inFlight, options));
      const { answer, result, who, cause } = handled;
      const identity = who === undefined ? {} : { principal: dotForm(who) };
      onEvent({
        route: spec.path,
        result,
        milliseconds: clock() - startedAt,
        ...identity,
        ...(cause === undefined ? {} : { cause }),
      });
      return withDefaultOutcome(budget(answer, peer, who !== undefined));
    },
  };
}

/** An error response without an outcome was produced before any work began. */
function withDefaultOutcome(answer: RouteResponse): RouteResponse {
  if (answer.status === 200) return answer;
  return { ...answer, body: { outcome: Outcome.NotExecuted, ...answer.body } };
}

async function serve<R extends CommonFields>(
  body: unknown,
  spec: RouteSpec<R>,
  inFlight: InFlight,
  options: ChatRouteOptions,
): Promise<RouteResult> {
  const parsed = parseRequest(body, spec, options.space);
  if ("answer" in parsed) return parsed;
  const verified = await options.idp.verify(parsed.request.idToken);
  if (!verified.ok) return { answer: idTokenRejected(verified.fault), result: `proof-${verified.fault}` };
  const { issuer, subject } = verified.person;
  const owner = ownerToken(options.ownerSecret, issuer, subject);
  const parentActor = principal(owner, CHAT_PARENT);
  if (spec.needsRecentToken && options.now() / 1000 - verified.issued > options.maxTokenAgeSeconds) {
    return { ...staleToken(options.maxTokenAgeSeconds), who: parentActor };
  }
  const person = { owner, idTokenExpires: verified.expires };
  const handled: RouteResult = await inFlight.limitOwner(owner, () =>
    serveAuthenticated(parsed.request, spec, person, options),
  );
  return { who: parentActor, ...handled };
}

async function serveAuthenticated<R>(
  request: R,
  spec: RouteSpec<R>,
  person: AuthenticatedUser,
  { limits }: Pick<ChatRouteOptions, "limits">,
): Promise<RouteResult> {
  let who = principal(person.owner, CHAT_PARENT);
  try {
    who = await spec.who(request, person.owner);
    const exceeded = limits.limited(who);
    if (exceeded !== undefined) return { answer: rateLimited(exceeded), result: "rate-limited", who };
    const done = await spec.run(request, person);
    return { answer: { status: 200, body: done.body }, result: "ok", who: done.who };
  } catch (cause) {
    return errorResult(cause, who);
  }
}

/** An error without an outcome is reported as `unknown`. */
function errorResult(cause: unknown, who: Principal): RouteResult {
  const error = toCotalError(cause);
  const { code, message, next, outcome = Outcome.Unknown } = error;
  const answer = refusalOf(new CotalError(code, message, { outcome, ...(next === undefined ? {} : { next }) }));
  return { answer, result: code, who, ...(code === ErrorCode.Internal ? { cause } : {}) };
}

function parseRequest<R extends CommonFields>(
  body: unknown,
  { request, fieldList }: RouteSpec<R>,
  space: string,
): { readonly request: R } | RouteResult {
  const parsed = request.safeParse(body);
  if (!parsed.success) {
    const extra = parsed.error.issues.some(({ code }) => code === "unrecognized_keys");
    return extra
      ? invalidRequest("unknown-field", "the request has an unknown field", `send ${fieldList}`)
      : invalidRequest("malformed", "the request has a missing or invalid field", `send ${fieldList}`);
  }
  if (parsed.data.space !== space) {
    return invalidRequest("other-space", "this exchange serves another space", "use the exchange of that space");
  }
  return { request: parsed.data };
}

function staleToken(seconds: number): RouteResult {
  const answer = refuse({
    code: ErrorCode.Unauthenticated,
    reason: "proof-stale",
    error: `opening a chat session requires an ID token issued in the last ${seconds} s`,
    next: "sign in again: cotal login",
  });
  return { answer, result: "proof-stale" };
}
