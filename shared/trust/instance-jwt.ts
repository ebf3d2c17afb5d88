/**
 * The JWTs of an instance of a user-defined endpoint. In a space with sign-in the instance holds only a sentinel that
 * identifies it, and the auth callout mints its permissions at every connect. In a static space it holds those directly.
 */
import { Account } from "../grants/row.ts";
import { dotForm } from "../protocol/base/principals.ts";
import type { ConnectionLimits } from "../protocol/chat/space-settings.ts";
import { servingPrincipal } from "../protocol/ledger/endpoint-rows.ts";
import type { InstanceLogin } from "../protocol/ledger/login-rows.ts";
import { mintUser } from "./jwt.ts";
import type { SigningKey } from "./keys.ts";
import { type SentinelRequest, sentinelUser } from "./sentinel.ts";

/** Three routes on two rails (§13.2). */
const SUBSCRIPTIONS_PER_COMMAND = 6;

type Issuer = {
  readonly space: string;
  readonly accountKey: string;
  readonly signer: SigningKey;
  readonly limits: ConnectionLimits;
};

export async function mintInstanceJwt(login: InstanceLogin, { space, limits, ...issuer }: Issuer): Promise<string> {
  const { endpoint, instanceId, epoch, commands, inboxNonce, userKey, expires } = login;
  const holder = { principal: servingPrincipal(login.host.owner, instanceId), uid: instanceId };
  const subs = limits.subs === -1 ? -1 : limits.subs + commands.length * SUBSCRIPTIONS_PER_COMMAND;
  const { jwt } = await mintUser({
    ...issuer,
    profile: "service",
    scope: { space, holder, inboxNonce, endpoint, instanceId, epoch, commands },
    account: Account.Front,
    userKey,
    expires,
    limits: { ...limits, subs },
    name: dotForm(holder.principal),
  });
  return jwt;
}

/**
 * Returns the sentinel with which an instance logs in. It does not carry the instance's name, because a login that is
 * about to be rejected would then count as one of the instance's connections.
 */
export function instanceSentinel(
  space: string,
  { host, instanceId, inboxNonce, userKey, expires }: InstanceLogin,
  issuer: Omit<SentinelRequest, "userKey">,
): string {
  const tags = ["profile:service", `space:${space}`, `owner:${host.owner}`, `uid:${instanceId}`, `inbox:${inboxNonce}`];
  return sentinelUser({ ...issuer, userKey, holder: { tags, expires } });
}
