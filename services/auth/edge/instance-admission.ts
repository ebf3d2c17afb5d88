/**
 * Decides whether an endpoint instance may connect, for `key-admission.ts` (§13.1).
 *
 * Invariants
 * 1. An instance may connect only while the actor that hosts it could connect, with the required capability.
 * 2. An instance that has an instance authority may connect only until that authority expires or is revoked.
 */
import { requireAuthority } from "../../../shared/identity/server/authorities.ts";
import { rootCredentialId } from "../../../shared/identity/server/credentials/root.ts";
import { isOpenFor, readLogin } from "../../../shared/identity/server/instances/login.ts";
import { type Row, readRow } from "../../../shared/identity/server/store.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { connId } from "../../../shared/core/contract/principals.ts";
import { type AuthorityRow, type AuthorityRules, rulesOf } from "../../../shared/identity/rows/authorities.ts";
import {
  EndpointCredentialRow,
  EndpointGateRow,
  endpointKey,
  instancePrincipal,
} from "../../../shared/identity/rows/endpoints.ts";
import type { InstanceLoginRow } from "../../../shared/identity/rows/logins.ts";
import { instancePermissions } from "../../../shared/profiles/instance-jwt.ts";
import type { Authority } from "../authority/authority-type.ts";
import type { ClaimedIdentity, KeyAdmissionOptions, KeyLogin } from "./key-admission.ts";

type Deps = Pick<KeyAdmissionOptions, "ledger" | "now"> & { readonly authority: Pick<Authority, "check"> };

type CurrentInstance = Pick<AuthorityRules, "profile"> & {
  readonly expires: number;
  /** Its instance authority, if it has one. */
  readonly record: Row<AuthorityRow> | undefined;
};

export async function instanceLogin(
  options: KeyAdmissionOptions,
  { instanceId, userKey }: ClaimedIdentity,
): Promise<KeyLogin> {
  const login = (await readLogin(options.ledger, instanceId))?.value;
  if (login?.userKey !== userKey) throw new CotalError(ErrorCode.Expired, "this key does not serve the instance");
  const { profile, expires } = await requireInstance(options, login);
  return {
    jwt: { ...instancePermissions(login, options.space, options.connection()), profile },
    expires,
    principal: instancePrincipal(login.host.owner, instanceId),
    evidence: { ...hostClaims(login), connId: connId(instanceId, login.inboxNonce) },
  };
}

/** Throws unless the ledger allows this login now. */
export async function requireInstance(deps: Deps, login: InstanceLoginRow): Promise<CurrentInstance> {
  const { ledger, authority, now } = deps;
  const { endpoint, instanceId, userKey } = login;
  const [gate, credential] = await Promise.all([
    readRow(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow),
    readRow(ledger, "auth", endpointKey.cred(endpoint, instanceId, userKey), EndpointCredentialRow),
  ]);
  const family = gate?.value.authorityFamily;
  const { profile, isHosted, capability } = rulesOf(family);
  const record = family && (await requireAuthority(deps, { family, owner: login.host.owner, instanceId }));
  if (isHosted) {
    const host = await authority.check(hostClaims(login));
    if (!host.ok) throw new CotalError(host.code, host.reason);
    if (capability !== undefined && !host.actor.capabilities.includes(capability)) {
      throw new CotalError(ErrorCode.PermissionDenied, `the instance's host may no longer ${capability}`);
    }
  }
  if (!isOpenFor(gate?.value, login) || credential?.value.state !== "active" || credential.value.exp * 1000 <= now()) {
    throw new CotalError(ErrorCode.Expired, `the credential of instance ${instanceId} is revoked or has expired`);
  }
  return { profile, expires: credential.value.exp, record };
}

/**
 * The identity under which an instance's connections are recorded: that of its host. An instance that no actor hosts is
 * its own `host` (`uid === instanceId`). It has no root credential, so it uses an id derived from its epoch.
 */
const hostClaims = ({ host: { owner, actor, uid }, hostCredentialId, instanceId, epoch }: InstanceLoginRow) => ({
  owner,
  actor,
  lifecycleUid: uid,
  credentialId: uid === instanceId ? rootCredentialId(uid, epoch) : hostCredentialId,
});
