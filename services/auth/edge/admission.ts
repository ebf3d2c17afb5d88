/**
 * Decides whether to admit a connection and mints its user JWT (§9, §10). `callout.ts` signs and sends the response.
 *
 * Steps: verify the bearer, apply connect limits, validate the connection name, check the ledger, mint the JWT, then
 * record the user key and the read ACL.
 *
 * Invariants
 * 1. Rate limits apply before any ledger read. Nothing is written until every check has passed.
 * 2. The UID, channel lists and role come from the ledger. The client chooses only the nonce in its inbox prefix,
 *    which no other lifecycle can use at the same time.
 * 3. The JWT expires with the bearer (or its manager session), or with the root credential if that is sooner.
 * 4. Admission fails closed: any ledger error is a denial with a reason.
 */
import type { BuiltProfile } from "../../../shared/profiles/matrix.ts";
import { Account, type HolderScope } from "../../../shared/core/contract/permission-row.ts";
import { CotalError, ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { CONN_ID, PLAIN_NONCE, USER_NKEY } from "../../../shared/core/contract/grammar.ts";
import { type Principal, principal } from "../../../shared/core/contract/principals.ts";
import type { ConnectionLimits } from "../../../shared/core/contract/space-settings.ts";
import { View } from "../../../shared/endpoints/contract/wire/views.ts";
import type { ActorRow } from "../../../shared/identity/rows/actors.ts";
import {
  type BearerAct,
  type BearerClaims,
  BearerFault,
  type KnownBearerKey,
  verifyBearer,
} from "../../../shared/identity/keys/bearer.ts";
import type { CalloutRequest } from "./callout-messages.ts";
import { type MintRequest, mintUser } from "../../../shared/profiles/jwt.ts";
import { InboxInUse, inboxHash } from "../authority/inbox-claim.ts";
import type { SigningKey } from "../../../shared/core/keys/keys.ts";
import type { Authority, BearerCheck } from "../authority/authority-type.ts";
import type { ConnectLimits } from "./connect-limits.ts";
import { type Denial, denials } from "./denials.ts";
import { connectionNameOf } from "../../../shared/delegation/server/delegations.ts";
import type { FullStore } from "./full-store.ts";
import { sessionKey } from "../../../shared/identity/rows/sources.ts";

export type AdmissionOptions = {
  readonly space: string;
  readonly bearer: {
    readonly issuer: string;
    readonly audience: string;
    readonly keys: readonly KnownBearerKey[];
  };
  /** The account that clients are placed in, and one of its signing keys. */
  readonly front: { readonly account: string; readonly signer: SigningKey };
  /** Returns the space's current connection limits, which every JWT carries. */
  readonly connection: () => ConnectionLimits;
  readonly fullStore?: FullStore;
  readonly limits: ConnectLimits;
  readonly authority: Pick<Authority, "check" | "recheck" | "recordConnect">;
  /** Epoch milliseconds. */
  readonly now: () => number;
  /** Time allowed for a decision. After it the broker has stopped waiting, so nothing is written. */
  readonly answerMs: number;
};

export type Verdict =
  | {
      readonly kind: "allow";
      readonly userJwt: string;
      readonly principal: Principal;
      /** Confirms the decision just before the response is sent. */
      readonly recheck: () => ReturnType<Authority["recheck"]>;
    }
  | {
      readonly kind: "deny";
      readonly denial: Denial;
      /** Set if the bearer was signed by this space. */
      readonly principal?: Principal;
      /** The underlying error. It is logged but never included in the response. */
      readonly cause?: unknown;
    };

type Denied = Extract<Verdict, { kind: "deny" }>;
type PassedCheck = Extract<BearerCheck, { ok: true }>;

export async function decideAdmission(request: CalloutRequest, options: AdmissionOptions): Promise<Verdict> {
  const startedAt = options.now();
  const verified = verifyBearer(request.options.auth_token, {
    ...options.bearer,
    nowSeconds: Math.floor(startedAt / 1000),
  });
  // A genuine bearer has claims even if it has expired, so it counts against its actor's connect limit.
  // Any other token counts against the limit of the client's address.
  if (verified.claims === undefined) {
    const exceeded = options.limits.chargeHost(request.client.host);
    return deny(exceeded === undefined ? denials.bearer(verified.fault) : denials.limited(exceeded));
  }
  const { claims } = verified;
  const who = principal(claims.act.owner, claims.act.actor);
  const exceeded = options.limits.chargePrincipal(who);
  if (exceeded !== undefined) return deny(denials.limited(exceeded), who);
  if (!verified.ok) return deny(denials.bearer(verified.fault), who);
  try {
    return await admit(request, options, claims, startedAt);
  } catch (cause) {
    options.fullStore?.note(cause);
    return { ...deny(denialOf(cause), who), cause };
  }
}

async function admit(
  request: CalloutRequest,
  options: AdmissionOptions,
  { act, exp }: BearerClaims,
  startedAt: number,
): Promise<Verdict> {
  const who = principal(act.owner, act.actor);
  const inbox = inboxOf(request.options.name, act);
  if (inbox === undefined) return deny(denials.connectionName, who);
  const checked = await options.authority.check(act);
  if (!checked.ok) return deny(denials.refused(checked.code, checked.reason), who);

  // Minting is the most expensive step, and a request is late when the service is short of time.
  const isLate = (): boolean => options.now() - startedAt >= options.answerMs;
  if (isLate()) return deny(denials.late, who);

  const iat = Math.floor(options.now() / 1000);
  // A `session-caller` connection lasts as long as its session with a manager, which may outlive the bearer (§10).
  const expires = Math.min(act.view === View.SessionCaller ? act.session.exp : exp, checked.rootExpires);
  if (expires <= iat) return deny(denials.bearer(BearerFault.Expired), who);
  const minted = await mintWithServices(request, options, checked, { act, inbox, iat, expires });
  if (typeof minted !== "string") return deny(minted, who);

  if (isLate()) return deny(denials.late, who);
  try {
    const ids = { connId: `${act.lifecycleUid}_${inbox.inboxNonce}`, plainInbox: inbox.plainInbox };
    await options.authority.recordConnect(checked, { userKey: request.userKey, ...ids, iat, exp: expires });
  } catch (error) {
    if (error instanceof InboxInUse) return deny(denials.inboxInUse, who);
    if (error instanceof CotalError && error.code === ErrorCode.AlreadyExists) return deny(denials.replayed, who);
    throw error;
  }
  return { kind: "allow", userJwt: minted, principal: who, recheck: () => options.authority.recheck(checked.snapshot) };
}

type Inbox = Pick<HolderScope, "inboxNonce" | "plainInbox">;

/**
 * A client's inbox is `_INBOX_<connection name>`. The name `<uid>_<nonce>` must have the bearer's UID. Any other is a
 * plain nonce, which must be reserved, and cannot be a public key, because that names a static credential's inbox.
 */
function inboxOf(name: string | undefined, { lifecycleUid }: BearerAct): Inbox | undefined {
  if (name === undefined) return undefined;
  if (CONN_ID.test(name)) {
    const [uid, inboxNonce = ""] = name.split("_");
    return uid === lifecycleUid ? { inboxNonce } : undefined;
  }
  return PLAIN_NONCE.test(name) && !USER_NKEY.test(name)
    ? { inboxNonce: inboxHash(name), plainInbox: name }
    : undefined;
}

type MintInput = { readonly act: BearerAct; readonly inbox: Inbox; readonly iat: number; readonly expires: number };

/**
 * Mints the JWT with the grant's commands and those that owners of user-owned services allow this actor. If the JWT is
 * too large, leaves out the services' commands, so that another owner cannot prevent a login.
 */
async function mintWithServices(
  request: CalloutRequest,
  options: AdmissionOptions,
  checked: PassedCheck,
  input: MintInput,
): Promise<string | Denial> {
  if (checked.serviceCommands !== undefined) {
    const allowed = { ...checked.allowed, commands: [...checked.allowed.commands, ...checked.serviceCommands] };
    const minted = await mint(request, options, { ...checked, allowed }, input);
    if (typeof minted === "string") return minted;
  }
  return mint(request, options, checked, input);
}

async function mint(
  request: CalloutRequest,
  { space, front, connection }: AdmissionOptions,
  { actor, allowed }: PassedCheck,
  { act, inbox, iat, expires }: MintInput,
): Promise<string | Denial> {
  const holder = { principal: principal(actor.owner, actor.actor), uid: actor.lifecycleUid };
  try {
    const { jwt } = await mintUser({
      ...profileOf(act, { ...actor, allowed }, { space, holder, ...inbox }),
      account: Account.Front,
      accountKey: front.account,
      signer: front.signer,
      userKey: request.userKey,
      issued: iat,
      expires,
      limits: connection(),
      name: actor.name,
      listedAs: act.view === View.SessionCaller ? connectionNameOf(sessionKey(act.session.sessionId)) : undefined,
    });
    return jwt;
  } catch (error) {
    if (error instanceof CotalError && error.code === ErrorCode.ResourceExhausted) {
      return denials.tooLarge(error.message);
    }
    throw error;
  }
}

/** Selects the view's profile, or `agent` without a view (§10). */
function profileOf(
  act: BearerAct,
  { allowSubscribe, allowPublish, role, capabilities, allowed }: ActorRow & Pick<PassedCheck, "allowed">,
  scope: HolderScope,
): Pick<MintRequest<BuiltProfile>, "profile" | "scope"> {
  switch (act.view) {
    case undefined: {
      const lists = { allowSubscribe, allowPublish, ...(role === undefined ? {} : { role }) };
      return { profile: "agent", scope: { ...scope, ...lists, ...allowed, capabilities } };
    }
    case View.ManagerCaller:
      return { profile: act.view, scope: { ...scope, managerInstanceId: act.managerInstanceId, capabilities } };
    case View.SessionCaller:
      return { profile: act.view, scope: { ...scope, session: act.session } };
    case View.TransferWriter:
      return { profile: act.view, scope: { ...scope, transferWriter: act.transferWriter } };
    default:
      return { profile: act.view, scope };
  }
}

function deny(denial: Denial, who?: Principal): Denied {
  return { kind: "deny", denial, ...(who === undefined ? {} : { principal: who }) };
}

export function denialOf(cause: unknown): Denial {
  const { code, message } = toCotalError(cause);
  // The message of an unexpected error could contain secrets.
  return code === ErrorCode.Internal ? denials.internal : denials.refused(code, message);
}
