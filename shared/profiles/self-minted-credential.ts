/**
 * Credentials that a service mints for itself from its signing keys. They exist only in memory.
 *
 * Invariants
 * 1. A NATS user nkey lasts as long as the process, unless `recordOrDiscard` fails. Renewals reuse it, so it needs only
 *    one ledger row.
 * 2. A renewed JWT is used only after its ledger row has been written (`renew`).
 * 3. A service that reconnects to a space reuses the same keys (`ownUsers`), so endless retries cannot fill the ledger.
 */
import type { Authenticator } from "../core/broker/connection/connect.ts";
import type { Account } from "../core/contract/permission-row.ts";
import { type BuiltProfile, PROFILES, type ScopeOf } from "./matrix.ts";
import { inboxPrefix } from "../core/contract/broker-subjects.ts";
import { mintUser } from "./jwt.ts";
import { type SigningKey, newKey } from "../core/keys/keys.ts";
import type { Caller } from "../core/contract/principals.ts";
import { CredentialLifetime } from "../core/keys/lifetimes.ts";

export type OwnCredential = {
  readonly holder: Caller;
  readonly userKey: string;
  readonly inboxPrefix: string;
  readonly authenticator: Authenticator;
  readonly replyWithinMs: number | undefined;
  /** Unix seconds. */
  readonly expires: () => number;
  /** Mints the next JWT, and calls `record` to write its ledger row before it is used. */
  readonly renew: (record: (expires: number) => Promise<void>) => Promise<void>;
};

export type OwnCredentialOptions<Name extends BuiltProfile> = {
  readonly profile: Name;
  readonly scope: ScopeOf<Name>;
  readonly account: Account;
  readonly accountKey: string;
  readonly signer: SigningKey;
  readonly lifeSeconds?: number;
  /** Expiry of the first JWT, in Unix seconds. Default: `lifeSeconds` from now. */
  readonly firstExpiry?: number;
  /** An existing user key. By default a new one is generated. */
  readonly user?: SigningKey;
  readonly nowSeconds: () => number;
};

/** A process's user keys by space, each generated on first use. */
export type OwnUsers = {
  readonly of: (space: string, purpose: string) => SigningKey;
  /** Runs `record`, which writes the users' ledger rows. A failure discards the space's keys, which may be revoked. */
  readonly recordOrDiscard: <T>(space: string, record: () => Promise<T>) => Promise<T>;
};

export function ownUsers(): OwnUsers {
  const usersBySpace = new Map<string, Map<string, SigningKey>>();
  return {
    of: (space, purpose) => {
      const users = usersBySpace.get(space) ?? new Map<string, SigningKey>();
      usersBySpace.set(space, users);
      const user = users.get(purpose) ?? newKey("user");
      users.set(purpose, user);
      return user;
    },
    recordOrDiscard: async (space, record) => {
      try {
        return await record();
      } catch (thrown) {
        usersBySpace.delete(space);
        throw thrown;
      }
    },
  };
}

/** The connection limits of a daemon. */
export const UNLIMITED = { subs: -1, payload: -1 };

export async function ownCredential<Name extends BuiltProfile>(
  options: OwnCredentialOptions<Name>,
): Promise<OwnCredential> {
  const { user = newKey("user") } = options;
  const { scope, nowSeconds, lifeSeconds = CredentialLifetime.Host } = options;
  const mint = async (expires: number): Promise<string> => {
    const { profile, account, accountKey, signer } = options;
    const request = {
      profile,
      scope,
      account,
      accountKey,
      signer,
      userKey: user.publicKey,
      expires,
      limits: UNLIMITED,
    };
    return (await mintUser(request)).jwt;
  };
  let expires = options.firstExpiry ?? nowSeconds() + lifeSeconds;
  let jwt = await mint(expires);
  const { replyWithinSeconds } = PROFILES[options.profile];
  return {
    holder: scope.holder,
    userKey: user.publicKey,
    inboxPrefix: inboxPrefix(scope.holder.uid, scope.inboxNonce),
    authenticator: { jwt: () => jwt, sign: user.sign, expires: () => expires },
    replyWithinMs: replyWithinSeconds === undefined ? undefined : replyWithinSeconds * 1000,
    expires: () => expires,
    renew: async (record) => {
      const next = nowSeconds() + lifeSeconds;
      const minted = await mint(next);
      await record(next);
      expires = next;
      jwt = minted;
    },
  };
}
