/**
 * Mints NATS user JWTs with a profile's permissions (`matrix.ts`), and reads the holder's identity back from them.
 *
 * Invariants
 * 1. Permissions come only from an implemented profile.
 * 2. The JWT's `name` is the holder's principal, which the broker shows in connection lists.
 * 3. Every JWT has connection limits and an expiry.
 * 4. Signing is synchronous and uses `node:crypto` for speed, because the callout mints a JWT for each connection.
 */
import type { Account } from "../core/contract/permission-row.ts";
import { type BuiltProfile, PROFILES, type ScopeOf, isBuilt, profileRows } from "./matrix.ts";
import { MAX_GRANT_BYTES, checkGrantSize, checkJwtSize, withoutExtras, withoutRecent } from "./size-limits.ts";
import { type Permissions, permissionsOf } from "./permissions.ts";
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted } from "../core/contract/errors.ts";
import { USER_NKEY } from "../core/contract/grammar.ts";
import { type Principal, dotForm } from "../core/contract/principals.ts";
import type { ConnectionLimits } from "../core/contract/space-settings.ts";
import { type SigningKey, isPublicKey } from "../core/keys/keys.ts";
import { signedJwt } from "../core/keys/nats-jwt.ts";
import { MAX_JWT_BYTES } from "../identity/keys/user-jwt.ts";

export type MintRequest<Name extends BuiltProfile> = {
  readonly profile: Name;
  /** The values that fill in the profile's template, such as the space, the holder and its channels. */
  readonly scope: ScopeOf<Name>;
  readonly account: Account;
  /** Identity key of the account the user belongs to. */
  readonly accountKey: string;
  /** A signing key of that account. */
  readonly signer: SigningKey;
  /** Public nkey of the user; its seed never leaves the holder. */
  readonly userKey: string;
  /** Unix seconds. */
  readonly expires: number;
  /** Unix seconds; now, if not given. */
  readonly issued?: number;
  readonly limits: ConnectionLimits;
  /** Replaces the holder in the broker's connection lists, so that this connection can be closed separately. */
  readonly listedAs?: Principal | undefined;
  /** Display name, shown in presence. */
  readonly name?: string;
  /** The grant's capabilities. They are stored as tags so that a renewal can request the same ones. */
  readonly capabilities?: readonly string[];
};

export type MintedJwt = { readonly jwt: string; readonly permissions: Permissions };

/** Mints a user JWT. Throws `resource-exhausted` if it is too large. */
export async function mintUser<Name extends BuiltProfile>(request: MintRequest<Name>): Promise<MintedJwt> {
  const name: string = request.profile;
  if (!isBuilt(name)) {
    throw new CotalError(ErrorCode.Unimplemented, `no credential can be minted as ${name}`, {
      outcome: Outcome.NotExecuted,
      next: "see docs/reference/profiles.md for the available profiles",
    });
  }
  const profile = PROFILES[request.profile];
  if (!(profile.accounts as readonly Account[]).includes(request.account)) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `the profile ${request.profile} has no grants in the ${request.account} account`,
    );
  }
  if (!isPublicKey(USER_NKEY, request.userKey)) throw badRequest("the subject of a user JWT must be a public user key");
  const rows = profileRows(request.profile, request.scope);
  const { holder, inboxNonce, space } = request.scope;
  const tags = [
    `profile:${request.profile}`,
    `space:${space}`,
    `uid:${holder.uid}`,
    `inbox:${inboxNonce}`,
    ...("role" in request.scope && request.scope.role !== undefined ? [`role:${request.scope.role}`] : []),
    ...(request.name === undefined ? [] : [`name:${Buffer.from(request.name).toString("hex")}`]),
    ...(request.capabilities ?? []).map((capability) => `may:${capability}`),
  ];
  const sign = (permissions: Permissions): MintedJwt => ({
    permissions,
    jwt: signedJwt(
      {
        sub: request.userKey,
        // The NATS JWT library's default. A broker in operator mode ignores it.
        aud: "NATS",
        name: dotForm(request.listedAs ?? holder.principal),
        iat: request.issued ?? Math.floor(Date.now() / 1000),
        exp: request.expires,
        nats: {
          ...permissionClaims(permissions, profile),
          subs: request.limits.subs,
          payload: request.limits.payload,
          data: -1,
          bearer_token: false,
          issuer_account: request.accountKey,
          tags,
          type: "user",
        },
      },
      request.signer,
    ),
  });
  let signed = sign(permissionsOf(rows, request.account));
  for (const reduce of [withoutRecent, withoutExtras]) {
    if (signed.jwt.length > MAX_JWT_BYTES) signed = sign(permissionsOf(reduce(rows), request.account));
  }
  const { jwt, permissions } = signed;
  const { scope } = request;
  // The grant limit applies to agents, the only scope with `serves`. A JWT is longer than the grant that it contains,
  // so most logins can skip measuring the grant.
  if (jwt.length > MAX_GRANT_BYTES && "serves" in scope) checkGrantSize(scope);
  checkJwtSize(jwt, permissions);
  return { jwt, permissions };
}

/** Adds the NATS `resp` permission if the profile has one. A deny-all `pub` would block replies, so it is omitted. */
function permissionClaims(
  permissions: Permissions,
  profile: { readonly replyWithinSeconds?: number; readonly maxReplies?: number },
): object {
  const { replyWithinSeconds: seconds, maxReplies: max = 1 } = profile;
  if (seconds === undefined) return permissions;
  const { pub, sub } = permissions;
  return { ...(pub.allow.length === 0 ? {} : { pub }), sub, resp: { max, ttl: seconds * 1_000_000_000 } };
}
