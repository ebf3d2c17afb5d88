/**
 * Admits an environment's manager that has not registered yet, so that it can register over NATS (§13.6). It presents
 * the sentinel from its bootstrap file, which names the environment, and its two secrets as the token.
 *
 * Invariants
 * 1. The sentinel grants nothing. It only selects the rate limit, before any ledger read.
 * 2. The connection may only call `environment-register`, which checks the secrets and the authority again.
 */
import { hash } from "node:crypto";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { connId, dotForm } from "../../../shared/core/contract/principals.ts";
import { CredentialLifetime, limitLifetime } from "../../../shared/core/keys/lifetimes.ts";
import {
  BOOTSTRAP_INBOX,
  BOOTSTRAP_PROFILE,
  bootstrapCaller,
  parseBootstrapToken,
} from "../../../shared/identity/contract/bootstrap-login.ts";
import type { CalloutRequest } from "../edge/callout-messages.ts";
import { requireAuthority } from "../../../shared/identity/server/authorities.ts";
import { rootCredentialId } from "../../../shared/identity/server/credentials/root.ts";
import { assertMayUseBootstrap } from "./environments.ts";
import type { Verdict } from "../edge/admission.ts";
import { denials } from "../edge/denials.ts";
import {
  type ClaimedIdentity,
  type KeyAdmissionOptions,
  type KeyLogin,
  admitLogin,
  readSentinel,
} from "../edge/key-admission.ts";

/** Returns `undefined` unless the client presents a token and an environment's sentinel that this service signed. */
export function admitEnvironmentLogin(
  request: CalloutRequest,
  options: KeyAdmissionOptions,
): Promise<Verdict> | undefined {
  const { jwt, auth_token: token } = request.options;
  // Checked first, so that other logins do not pay for verifying their sentinel.
  const secrets = token === undefined ? undefined : parseBootstrapToken(token);
  if (secrets === undefined || jwt === undefined) return undefined;
  const claimed = readSentinel(jwt);
  if (claimed?.profile !== BOOTSTRAP_PROFILE || claimed.issuer !== options.sentinelSigner) return undefined;
  const exceeded = options.limits.chargePrincipal(bootstrapCaller(claimed.owner, claimed.instanceId).principal);
  if (exceeded !== undefined) return Promise.resolve({ kind: "deny", denial: denials.limited(exceeded) });
  return admitLogin(request, options, () => bootstrapLogin(options, claimed, secrets));
}

async function bootstrapLogin(
  options: KeyAdmissionOptions,
  { owner, instanceId }: ClaimedIdentity,
  { bootstrapSecret, secret }: { readonly bootstrapSecret: string; readonly secret: string },
): Promise<KeyLogin> {
  const { value: authority } = await requireAuthority(options, { family: "environment-manager", owner, instanceId });
  if (authority.bootstrap?.digest !== hash("sha256", bootstrapSecret)) {
    throw notExecuted(ErrorCode.Unauthenticated, "invalid environment or secret");
  }
  assertMayUseBootstrap(authority, hash("sha256", secret), options.now());
  const holder = bootstrapCaller(owner, instanceId);
  const { principal } = holder;
  const scope = { space: options.space, holder, inboxNonce: BOOTSTRAP_INBOX };
  const latest = Math.floor(options.now() / 1000) + limitLifetime(CredentialLifetime.OneShot);
  return {
    jwt: { profile: BOOTSTRAP_PROFILE, scope, limits: options.connection(), name: dotForm(principal) },
    expires: Math.min(latest, authority.expires ?? latest),
    principal,
    evidence: {
      ...principal,
      lifecycleUid: instanceId,
      credentialId: rootCredentialId(instanceId, 1),
      connId: connId(instanceId, BOOTSTRAP_INBOX),
    },
  };
}
