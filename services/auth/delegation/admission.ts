/**
 * Admits a connection from either side of an attach session, or from a handle's holder. The client presents a sentinel
 * and signs the broker's challenge with the key that was recorded when the session was opened or the handle redeemed.
 *
 * Invariant: permissions come from the ledger at every connect, and are computed again just before the response.
 */
import type { BuiltProfile } from "../../../shared/grants/matrix.ts";
import { Account, type HolderScope } from "../../../shared/grants/row.ts";
import { requireOpenGate } from "../../../shared/ledger/credentials/derived.ts";
import { connectionNameOf } from "../../../shared/ledger/delegations.ts";
import { readChain } from "../../../shared/ledger/handles/access.ts";
import { readRow } from "../../../shared/ledger/store.ts";
import { readHead } from "../../../shared/ledger/transitions.ts";
import { CotalError, ErrorCode } from "../../../shared/protocol/base/errors.ts";
import { connId } from "../../../shared/protocol/base/principals.ts";
import { View, type ViewClaim } from "../../../shared/protocol/endpoint/views.ts";
import { NatkeyRow, actorKey } from "../../../shared/protocol/ledger/actor-rows.ts";
import { SessionRow, sessionKey } from "../../../shared/protocol/ledger/session-rows.ts";
import { callerOf } from "../../../shared/protocol/signed/handles.ts";
import { MAX_BEARER_SECONDS } from "../../../shared/trust/bearer.ts";
import type { CalloutRequest } from "../../../shared/trust/callout.ts";
import { type MintRequest, mintUser } from "../../../shared/trust/jwt.ts";
import { type Verdict, denialOf } from "../edge/admission.ts";
import { denials } from "../edge/denials.ts";
import { type Claimed, type KeyAdmissionOptions, chargeAttempt, claimedInstance } from "../edge/instance-admission.ts";
import { DELEGATED_PROFILE } from "./dependencies.ts";
import { authorizeChain, requireCredential } from "./parties.ts";

type Login = Pick<MintRequest<BuiltProfile>, "profile" | "scope"> & {
  /** Whom the connection is recorded under. */
  readonly actor: SessionRow["holder"];
  readonly view: ViewClaim;
};

/** Returns `undefined` for any other kind of connection. */
export function admitDelegated(request: CalloutRequest, options: KeyAdmissionOptions): Promise<Verdict> | undefined {
  const claimed = claimedInstance(request);
  if (claimed?.profile !== DELEGATED_PROFILE) return undefined;
  return admit(request, options, claimed).catch((cause: unknown) => ({ kind: "deny", denial: denialOf(cause), cause }));
}

async function admit(request: CalloutRequest, options: KeyAdmissionOptions, claimed: Claimed): Promise<Verdict> {
  const { space, front, ledger, now } = options;
  const startedAt = now();
  const exceeded = chargeAttempt(request, options, claimed);
  if (exceeded !== undefined) return { kind: "deny", denial: denials.limited(exceeded) };
  const login = await requireLogin(options, claimed);
  const { profile, scope, actor, listedAs } = login;
  const iat = Math.floor(startedAt / 1000);
  const exp = profile === "handle-holder" ? Math.min(login.exp, iat + MAX_BEARER_SECONDS) : login.exp;
  const issuer = {
    account: Account.Front,
    accountKey: front.account,
    signer: front.signer,
    limits: options.connection(),
  };
  const { jwt } = await mintUser({ ...issuer, profile, scope, listedAs, userKey: request.userKey, expires: exp });
  if (now() - startedAt >= options.answerMs) return { kind: "deny", denial: denials.late };
  const evidence = {
    v: 1,
    space,
    ...actor,
    view: profile,
    connId: connId(actor.lifecycleUid, claimed.userKey),
    iat,
    exp,
  };
  await ledger.create("auth", actorKey.natkey(request.userKey), NatkeyRow.parse(evidence));
  const recheck = async () => {
    try {
      if (JSON.stringify(await requireLogin(options, claimed)) === JSON.stringify(login)) return { ok: true } as const;
      return { ok: false, code: ErrorCode.Conflict, reason: "the permissions changed during the login" } as const;
    } catch (error) {
      if (!(error instanceof CotalError)) throw error;
      return { ok: false, code: error.code, reason: error.message } as const;
    }
  };
  return { kind: "allow", userJwt: jwt, principal: actor, recheck };
}

async function requireLogin(options: KeyAdmissionOptions, { instanceId: uid, userKey }: Claimed) {
  const { space, ledger, authority } = options;
  const { holderPrincipal, sourceChain, exp } = await requireCredential(ledger, uid, userKey);
  const source = sourceChain.at(-1) ?? "";
  const scope = { space, holder: callerOf({ id: holderPrincipal, lifecycleUid: uid }), inboxNonce: userKey };
  const login = await (source.startsWith(sessionKey("")) ? sessionLogin : handleLogin)(options, source, scope);
  const credentialId = (await readHead(ledger, login.actor))?.value.currentCredentialId ?? "";
  const actor = { ...login.actor, credentialId };
  const checked = await authority.check({ ...actor, ...login.view });
  if (!checked.ok) throw new CotalError(checked.code, checked.reason);
  return { ...login, actor, exp, listedAs: connectionNameOf(source) };
}

/**
 * The viewer (the session's holder) and the manager may connect only while the viewer may use the `session-caller`
 * view.
 */
async function sessionLogin({ ledger }: KeyAdmissionOptions, source: string, scope: HolderScope): Promise<Login> {
  const row = (await readRow(ledger, "sessions", source, SessionRow))?.value;
  if (row === undefined) throw new CotalError(ErrorCode.PermissionDenied, "there is no such session");
  const { endpoint, sessionId, holder, serving, exp } = row;
  await requireOpenGate(ledger, scope.holder.principal, scope.holder.uid);
  await requireCredential(ledger, holder.lifecycleUid, row.credentials.holder);
  const session = { endpoint, sessionId, epoch: serving.epoch, exp };
  const profile = scope.holder.uid === holder.lifecycleUid ? "session-caller" : "session-server";
  return { profile, scope: { ...scope, session }, actor: holder, view: { view: View.SessionCaller, session } };
}

async function handleLogin(options: KeyAdmissionOptions, source: string, scope: HolderScope): Promise<Login> {
  const chain = await readChain(options.ledger, source);
  if (chain === undefined) throw new CotalError(ErrorCode.PermissionDenied, "there is no such handle");
  const { commands } = await authorizeChain(options, chain, scope.holder);
  const actor = { ...scope.holder.principal, lifecycleUid: scope.holder.uid };
  return { profile: "handle-holder", scope: { ...scope, commands }, actor, view: {} };
}
