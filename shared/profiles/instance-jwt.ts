/**
 * The JWTs of an instance of a user-defined endpoint. In a space with sign-in the instance holds only a sentinel that
 * identifies it, and the auth callout mints its permissions at every connect. In a static space its JWT lists them.
 */
import { Account } from "../core/contract/permission-row.ts";
import { dotForm } from "../core/contract/principals.ts";
import type { ConnectionLimits } from "../core/contract/space-settings.ts";
import { instancePrincipal } from "../identity/rows/endpoints.ts";
import type { InstanceLogin } from "../identity/rows/logins.ts";
import { type MintRequest, mintUser } from "./jwt.ts";
import type { SigningKey } from "../core/keys/keys.ts";
import { type SentinelRequest, sentinelUser } from "../identity/keys/sentinel.ts";

/** The routes `one`, `all` and `inst`, each under the subject prefixes `ep` and `ep.v1` (§13.2). */
const SUBSCRIPTIONS_PER_COMMAND = 6;

type Issuer = {
  readonly space: string;
  readonly accountKey: string;
  readonly signer: SigningKey;
  readonly limits: ConnectionLimits;
};

export function instancePermissions(
  login: InstanceLogin,
  space: string,
  limits: ConnectionLimits,
): Pick<MintRequest<"service">, "scope" | "limits" | "name"> {
  const { endpoint, instanceId, epoch, commands, inboxNonce } = login;
  const holder = { principal: instancePrincipal(login.host.owner, instanceId), uid: instanceId };
  const subs = limits.subs === -1 ? -1 : limits.subs + commands.length * SUBSCRIPTIONS_PER_COMMAND;
  return {
    scope: { space, holder, inboxNonce, endpoint, instanceId, epoch, commands },
    limits: { ...limits, subs },
    name: dotForm(holder.principal),
  };
}

export async function mintInstanceJwt(login: InstanceLogin, { space, limits, ...issuer }: Issuer): Promise<string> {
  const { userKey, expires } = login;
  const permissions = instancePermissions(login, space, limits);
  return (await mintUser({ ...issuer, ...permissions, profile: "service", account: Account.Front, userKey, expires }))
    .jwt;
}

/**
 * Returns the sentinel with which an instance logs in. Only its tags identify the instance. If the JWT's `name` did, a
 * login that is about to be rejected would count as one of the instance's connections.
 */
export function instanceSentinel(
  space: string,
  { host, instanceId, inboxNonce, userKey, expires }: InstanceLogin,
  issuer: Omit<SentinelRequest, "userKey">,
): string {
  const tags = ["profile:service", `space:${space}`, `owner:${host.owner}`, `uid:${instanceId}`, `inbox:${inboxNonce}`];
  return sentinelUser({ ...issuer, userKey, holder: { tags, expires } });
}
