/**
 * Decides whether a side of a session, or the holder of a handle or an exact credential, may connect, and with which
 * permissions. The auth callout calls this through `../edge/key-admission.ts`.
 */
import type { BuiltProfile } from "../../../shared/profiles/matrix.ts";
import type { HolderScope } from "../../../shared/core/contract/permission-row.ts";
import { requireOpenGate } from "../../../shared/identity/server/credentials/derived.ts";
import { connectionNameOf } from "../../../shared/delegation/server/delegations.ts";
import { readChain } from "../../../shared/delegation/server/handle-access.ts";
import { readPermits } from "../../../shared/delegation/server/exact.ts";
import { readRow } from "../../../shared/identity/server/store.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { connId } from "../../../shared/core/contract/principals.ts";
import { View, type ViewClaim } from "../../../shared/endpoints/contract/wire/views.ts";
import { SessionRow } from "../../../shared/delegation/rows.ts";
import { callerOf } from "../../../shared/delegation/contract/handles.ts";
import { MAX_BEARER_SECONDS } from "../../../shared/identity/keys/bearer.ts";
import type { MintRequest } from "../../../shared/profiles/jwt.ts";
import type { ClaimedIdentity, KeyAdmissionOptions, KeyLogin } from "../edge/key-admission.ts";
import { authorizeChain, requireCredential } from "./parties.ts";
import { sessionKey } from "../../../shared/identity/rows/sources.ts";

type Login = Pick<MintRequest<BuiltProfile>, "profile" | "scope"> & {
  /** The actor whose grant is checked, and under whom the connection is recorded. */
  readonly actor: SessionRow["holder"];
  readonly view: ViewClaim;
};

/** For these logins, the sentinel's `instanceId` is the lifecycle UID of the client that is connecting. */
export async function delegatedLogin(
  options: KeyAdmissionOptions,
  { instanceId: uid, userKey }: ClaimedIdentity,
): Promise<KeyLogin> {
  const { space, ledger, authority } = options;
  const { holderPrincipal, sourceChain, exp } = await requireCredential(ledger, uid, userKey);
  // The last entry names the session or handle that the credential was issued for.
  const source = sourceChain.at(-1) ?? "";
  const scope = { space, holder: callerOf({ id: holderPrincipal, lifecycleUid: uid }), inboxNonce: userKey };
  // An exact credential has no source. Its connections have the holder's name, and are closed with the holder's others.
  const isExact = source === "root";
  const login = await (isExact
    ? exactLogin(options, userKey, scope)
    : (source.startsWith(sessionKey("")) ? sessionLogin : handleLogin)(options, source, scope));
  const credentialId = (await readHead(ledger, login.actor))?.value.currentCredentialId ?? "";
  const actor = { ...login.actor, credentialId };
  const checked = await authority.check({ ...actor, ...login.view });
  if (!checked.ok) throw new CotalError(checked.code, checked.reason);
  const { profile } = login;
  return {
    jwt: {
      profile,
      scope: login.scope,
      limits: options.connection(),
      listedAs: isExact ? undefined : connectionNameOf(source),
    },
    expires: profile === "handle-holder" ? Math.min(exp, Math.floor(options.now() / 1000) + MAX_BEARER_SECONDS) : exp,
    principal: actor,
    evidence: { ...actor, connId: connId(actor.lifecycleUid, userKey) },
  };
}

/**
 * A session has two sides: the caller (`holder`) and the endpoint (`serving`). Either may connect only while the
 * caller is allowed the permission profile `session-caller`.
 */
async function sessionLogin({ ledger }: KeyAdmissionOptions, source: string, scope: HolderScope): Promise<Login> {
  const row = (await readRow(ledger, "sessions", source, SessionRow))?.value;
  if (row === undefined) throw new CotalError(ErrorCode.PermissionDenied, "there is no such session");
  const { endpoint, sessionId, holder, serving, exp } = row;
  await requireOpenGate(ledger, scope.holder.principal, scope.holder.uid);
  await requireCredential(ledger, holder.lifecycleUid, row.credentials.holder);
  const session = { endpoint, sessionId, epoch: serving.epoch, exp };
  // The inbox nonce is the connection's key. It tells the sides apart when an endpoint's host calls itself.
  const isHolder = scope.holder.uid === holder.lifecycleUid && scope.inboxNonce === row.credentials.holder;
  const profile = isHolder ? "session-caller" : "session-server";
  return { profile, scope: { ...scope, session }, actor: holder, view: { view: View.SessionCaller, session } };
}

async function handleLogin(options: KeyAdmissionOptions, source: string, scope: HolderScope): Promise<Login> {
  const chain = await readChain(options.ledger, source);
  if (chain === undefined) throw new CotalError(ErrorCode.PermissionDenied, "there is no such handle");
  const { commands } = await authorizeChain(options, chain, scope.holder);
  const actor = { ...scope.holder.principal, lifecycleUid: scope.holder.uid };
  return { profile: "handle-holder", scope: { ...scope, commands }, actor, view: {} };
}

async function exactLogin({ ledger, now }: KeyAdmissionOptions, userKey: string, scope: HolderScope): Promise<Login> {
  const { principal, uid } = scope.holder;
  const permit = (await readPermits(ledger, uid, now())).find((one) => one.userKey === userKey);
  if (permit === undefined)
    throw new CotalError(ErrorCode.Expired, "this key has no exact credential that is still valid");
  return { profile: "exact-caller", scope: { ...scope, permit }, actor: { ...principal, lifecycleUid: uid }, view: {} };
}
