/**
 * Parses the body of an exchange request into an actor, a credential and an optional view (§10).
 *
 * Invariants
 * 1. A user's owner is derived from the ID token, and UIDs come from the ledger. A request that specifies either, or
 *    any unknown field, is rejected before the token is verified. An agent must specify its owner because its secret
 *    does not identify one.
 * 2. A view-specific field is accepted only with its view.
 */
import { z } from "zod";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { CHAT_ACTOR, DERIVED_OWNER_TOKEN, PRINCIPAL_TOKEN } from "../../../shared/core/contract/grammar.ts";
import {
  ManagerCallerClaim,
  AuthenticationKind,
  TransferWriterClaim,
  View,
  isView,
} from "../../../shared/endpoints/contract/wire/views.ts";
import { PresentedGrant } from "../../../shared/delegation/rows.ts";
import type { ViewRequest } from "../authority/authority-type.ts";
import { type RouteResponse, refuse } from "./refusals.ts";

export type PresentedCredential =
  | { readonly kind: typeof AuthenticationKind.Person | typeof AuthenticationKind.DmReader; readonly idToken: string }
  | { readonly kind: typeof AuthenticationKind.Agent; readonly owner: string; readonly secret: string };

/** `dm-reader` (reading one actor's inbox) has no lifecycle UID here, because that comes from its ID token. */
export type RequestedView =
  | Exclude<ViewRequest, { view: typeof View.DmReader }>
  | { readonly view: typeof View.DmReader };

export type ParsedExchange = {
  readonly actor: string;
  readonly presented: PresentedCredential;
  readonly view?: RequestedView;
};

/** `answer` is the HTTP response. `result` is the rejection reason, for telemetry. */
export type InvalidExchange = { readonly answer: RouteResponse; readonly result: string };

const common = {
  space: z.string(),
  actor: z.string().regex(PRINCIPAL_TOKEN),
  view: z.string().optional(),
  managerInstanceId: ManagerCallerClaim.shape.managerInstanceId.optional(),
};

export const PersonBody = z.strictObject({
  ...common,
  idToken: z.string().min(1),
  sessionGrant: PresentedGrant.optional(),
  transferWriter: TransferWriterClaim.shape.transferWriter.optional(),
});

export const AgentBody = z.strictObject({
  ...common,
  owner: z.string().regex(DERIVED_OWNER_TOKEN),
  secret: z.string().min(1).max(512),
});

type Body = z.infer<typeof PersonBody> | z.infer<typeof AgentBody>;

export const isAgentRequest = (body: unknown): boolean => typeof body === "object" && body !== null && "secret" in body;

export function parseExchange(body: unknown, space: string): ParsedExchange | InvalidExchange {
  const parsed = (isAgentRequest(body) ? AgentBody : PersonBody).safeParse(body);
  if (!parsed.success) {
    return parsed.error.issues.some(({ code }) => code === "unrecognized_keys") ? UNKNOWN_FIELD : MALFORMED;
  }
  const request: Body = parsed.data;
  if (request.space !== space) return OTHER_SPACE;
  if (CHAT_ACTOR.test(request.actor)) return RESERVED_ACTOR;
  const view = parseView(request);
  if (view !== undefined && "answer" in view) return view;
  const { actor } = request;
  const kind = view?.view === View.DmReader ? AuthenticationKind.DmReader : AuthenticationKind.Person;
  const presented: PresentedCredential =
    "secret" in request
      ? { kind: AuthenticationKind.Agent, owner: request.owner, secret: request.secret }
      : { kind, idToken: request.idToken };
  return { actor, presented, ...(view === undefined ? {} : { view }) };
}

/** The view that each view-specific field belongs to. A mismatch is a 400 (§10). */
const VIEW_FIELDS = {
  managerInstanceId: View.ManagerCaller,
  sessionGrant: View.SessionCaller,
  transferWriter: View.TransferWriter,
} as const;

function parseView(request: Body): RequestedView | InvalidExchange | undefined {
  const { view } = request;
  const grant = "sessionGrant" in request ? request.sessionGrant : undefined;
  const transferWriter = "transferWriter" in request ? request.transferWriter : undefined;
  const given = { managerInstanceId: request.managerInstanceId, sessionGrant: grant, transferWriter };
  for (const [field, requiredView] of Object.entries(VIEW_FIELDS)) {
    if (Reflect.get(given, field) !== undefined && view !== requiredView) return unexpectedField(field, requiredView);
  }
  if (view === undefined) return undefined;
  if (!isView(view)) return UNKNOWN_VIEW;
  switch (view) {
    case View.ManagerCaller:
      return { view, managerInstanceId: request.managerInstanceId };
    case View.SessionCaller:
      return grant === undefined ? missingField("sessionGrant", view) : { view, sessionGrant: grant };
    case View.TransferWriter:
      return transferWriter === undefined ? missingField("transferWriter", view) : { view, transferWriter };
    default:
      return { view };
  }
}

export function invalidRequest(reason: string, error: string, next: string): InvalidExchange {
  return { answer: refuse({ code: ErrorCode.BadRequest, reason, error, next }), result: reason };
}

const unexpectedField = (field: string, view: View): InvalidExchange =>
  invalidRequest("view-part", `${field} is only valid with the view ${view}`, `request ${view}, or omit the field`);
const missingField = (field: string, view: View): InvalidExchange =>
  invalidRequest("view-part", `the view ${view} needs ${field}`, `add ${field} to the request`);

const UNKNOWN_FIELD = invalidRequest(
  "unknown-field",
  "the request has an unknown field",
  "send space, idToken, actor and optionally a view with its field; the service determines the owner and lifecycle",
);
const MALFORMED = invalidRequest(
  "malformed",
  "the request has a missing or invalid field",
  'send {"space", "idToken", "actor"}; an actor is 1 to 64 letters, digits or underscores',
);
const OTHER_SPACE = invalidRequest(
  "other-space",
  "this exchange serves another space",
  "use the exchange of that space",
);
const RESERVED_ACTOR = invalidRequest(
  "chat-actor",
  "this actor name is reserved for chat sessions",
  "open a chat session, or use another actor",
);
const UNKNOWN_VIEW = invalidRequest(
  "view-unknown",
  "the requested view does not exist",
  "docs/reference/profiles.md lists the views",
);
