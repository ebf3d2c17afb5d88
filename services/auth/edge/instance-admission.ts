/**
 * Decides whether an endpoint instance may connect, for `key-admission.ts` (§13.1).
 *
 * Invariants
 * 1. An instance may connect only while the actor that hosts it could connect, with the required capability. An unattended
 *    service also connects once its owner's root credential has expired, because that only a sign-in extends.
 * 2. An instance that has an instance authority may connect only until that authority expires or is revoked.
 */
import { requireAuthority } from "../../../shared/identity/server/authorities.ts";
import { rootCredentialId } from "../../../shared/identity/server/credentials/root.ts";
import { isOpenFor, readLogin } from "../../../shared/identity/server/instances/login.ts";
import { type LedgerStore, type Row, readRow } from "../../../shared/identity/server/store.ts";
import { readGate, readHead } from "../../../shared/identity/server/transitions.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { connId, dotForm } from "../../../shared/core/contract/principals.ts";
import { type AuthorityRow, type AuthorityRules, rulesOf } from "../../../shared/identity/rows/authorities.ts";
import {
  EndpointCredentialRow,
  EndpointGateRow,
  endpointKey,
  instancePrincipal,
} from "../../../shared/identity/rows/endpoints.ts";
import type { InstanceLoginRow } from "../../../shared/identity/rows/logins.ts";
import { instancePermissions } from "../../../shared/profiles/instance-jwt.ts";
import type { ServiceScope } from "../../../shared/user-services/permissions.ts";
import { delegationViolation, readActor } from "../authority/actor-reads.ts";
import type { Authority } from "../authority/authority-type.ts";
import type { ClaimedIdentity, KeyAdmissionOptions, KeyLogin } from "./key-admission.ts";

type Deps = Pick<KeyAdmissionOptions, "ledger" | "now"> & { readonly authority: Pick<Authority, "check"> };

type Kind = Pick<ServiceScope, "isUnattended">;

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
  return loginOfInstance(options, login);
}

export async function loginOfInstance(
  options: KeyAdmissionOptions,
  login: InstanceLoginRow,
  kind: Kind = {},
): Promise<KeyLogin> {
  const { instanceId } = login;
  const { profile, expires } = await requireInstance(options, login, kind);
  const permissions = instancePermissions(login, options.space, options.connection());
  return {
    jwt: { ...permissions, scope: { ...permissions.scope, ...kind }, profile },
    expires,
    principal: instancePrincipal(login.host.owner, instanceId),
    evidence: { ...hostClaims(login), connId: connId(instanceId, login.inboxNonce) },
  };
}

/** Throws unless the ledger allows this login now. */
export async function requireInstance(
  deps: Deps,
  login: InstanceLoginRow,
  { isUnattended = false }: Kind = {},
): Promise<CurrentInstance> {
  const { ledger, authority, now } = deps;
  const { endpoint, instanceId, userKey } = login;
  const [gate, credential] = await Promise.all([
    readRow(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow),
    readRow(ledger, "auth", endpointKey.cred(endpoint, instanceId, userKey), EndpointCredentialRow),
  ]);
  const family = gate?.value.authorityFamily;
  const { profile, isHosted, capability } = rulesOf(family);
  const record = family && (await requireAuthority(deps, { family, owner: login.host.owner, instanceId }));
  if (isUnattended) await assertHostUnchanged(ledger, login);
  else if (isHosted) {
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

/** Throws if the actor has been revoked, retired or rotated since the instance last renewed. */
async function assertHostUnchanged(ledger: LedgerStore, { host, hostCredentialId }: InstanceLoginRow): Promise<void> {
  const [row, head, gate] = await Promise.all([
    readActor(ledger, host),
    readHead(ledger, host),
    readGate(ledger, host.uid),
  ]);
  const isGranted = row?.value.state === "active" && row.value.lifecycleUid === host.uid;
  if (!isGranted || (await delegationViolation(ledger, row.value)) !== undefined)
    throw new CotalError(ErrorCode.PermissionDenied, `the grant of ${dotForm(host)} is revoked`);
  if (gate?.value.state !== "open" || head?.value.currentCredentialId !== hostCredentialId)
    throw new CotalError(ErrorCode.Expired, `the root credential of ${dotForm(host)} was replaced`);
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
