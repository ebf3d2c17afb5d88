/**
 * The sentinel is a shared user JWT that clients present with their bearer token (§9).
 *
 * It belongs to the auth account, which triggers the auth callout. It denies everything, so it is harmless even without
 * the callout. It needs no seed and is not secret; one serves a whole space. A client that logs in with a key instead
 * of a bearer token gets a sentinel of its own (`holder`).
 *
 * It sets no limits, because the broker would apply them while waiting for the callout and close the connection with a
 * subscription error.
 *
 * The shared one has no expiry, since bearer tokens expire instead. nats-server starts a timer for a sentinel's expiry and
 * never stops it, which would keep each closed connection in its memory until then, with about 130 KB of permissions.
 */
import { ACCOUNT_NKEY } from "../../core/contract/grammar.ts";
import { badRequest } from "../../core/contract/errors.ts";
import type { SigningKey } from "../../core/keys/keys.ts";
import { signedJwt, verifiedClaims } from "../../core/keys/nats-jwt.ts";

export type SentinelRequest = {
  /** Identity key of the auth account. */
  readonly account: string;
  /** That account's key, or a signing key of it. */
  readonly signer: SigningKey;
  /** Any public user key. The broker does not ask for its seed. */
  readonly userKey: string;
  readonly nowSeconds: number;
  /**
   * For one endpoint instance, side of an attach session or holder of a handle. The tags identify that client, and the
   * callout verifies that it has the seed of `userKey`.
   */
  readonly holder?: { readonly tags: readonly string[]; readonly expires: number };
};

export function sentinelUser({ account, signer, userKey, nowSeconds, holder }: SentinelRequest): string {
  return signedJwt(
    {
      sub: userKey,
      name: "sentinel",
      iat: nowSeconds,
      ...(holder !== undefined && { exp: holder.expires }),
      nats: {
        pub: { deny: [">"] },
        sub: { deny: [">"] },
        // -1 means unlimited.
        subs: -1,
        data: -1,
        payload: -1,
        bearer_token: true,
        ...(signer.publicKey === account ? {} : { issuer_account: account }),
        ...(holder === undefined ? {} : { tags: holder.tags }),
        type: "user",
      },
    },
    signer,
  );
}

export const MAX_SENTINEL_BYTES = 4096;

/** Throws `bad-request` unless the JWT is validly signed and names this account as its issuer account. */
export function assertSentinelOf(account: string, jwt: string): void {
  const verified = verifiedClaims(Buffer.from(jwt), MAX_SENTINEL_BYTES, ACCOUNT_NKEY);
  const nats = verified.ok ? verified.claims["nats"] : undefined;
  const issuerAccount =
    typeof nats === "object" && nats !== null && "issuer_account" in nats ? nats.issuer_account : undefined;
  if (issuerAccount !== account) throw badRequest("the sentinel is invalid or belongs to another account");
}
