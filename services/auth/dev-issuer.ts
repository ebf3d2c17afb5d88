/**
 * The development issuer signs in a single local user, so that a space works without an identity provider.
 *
 * IT DOES NOT AUTHENTICATE ANYONE. Anyone who can read the loopback exchange's secret file becomes that user. It is
 * off unless `COTAL_AUTH_DEV_ISSUER` is true, as it is under `cotal up`, and logs a warning when enabled.
 *
 * Invariants
 * 1. Each space has one random subject (the user's `sub` claim), which survives restarts.
 * 2. The issuer URL is under `.invalid`, so it cannot match a real issuer. Tokens last minutes and are valid for one
 *    space.
 * 3. Its tokens are verified like those of any other issuer (`edge/idp.ts`).
 */
import { type JWK, SignJWT, createLocalJWKSet, importJWK } from "jose";
import { ExchangePath } from "../../shared/identity/contract/exchange.ts";
import { loadOrCreateDevIssuer } from "../../shared/identity/keys/dev-issuer.ts";
import { jsonObject } from "../../shared/core/keys/nats-jwt.ts";
import type { HttpRoute } from "./edge/http.ts";
import { type IdentityProvider, ProofFault, createIdentityProvider } from "./edge/idp.ts";
import { type Principal, principal } from "../../shared/core/contract/principals.ts";
import { ownerToken } from "../../shared/identity/keys/owner.ts";
import type { AuthKeys } from "./keys.ts";

export const DEV_ISSUER_NOTICE =
  "THE DEVELOPMENT ISSUER IS ON: anyone who can read the exchange's access secret is signed in as this space's user";

const ISSUER = "https://dev-issuer.cotal.invalid/";
const ALGORITHM = "EdDSA";
const TOKEN_TTL_SECONDS = 300;

export type DevIssuerOptions = {
  /** The auth service's key folder, which holds the issuer's key and subject. */
  readonly folder: string;
  readonly space: string;
  /** Epoch milliseconds. */
  readonly now: () => number;
};

export type DevIssuer = {
  readonly issuer: string;
  /** For the loopback listener. */
  readonly routes: readonly HttpRoute[];
  readonly token: () => Promise<string>;
  /** Returns a provider that verifies development tokens and passes all others to `other`. */
  readonly withFallback: (other: IdentityProvider | undefined) => IdentityProvider;
};

export async function createDevIssuer({ folder, space, now }: DevIssuerOptions): Promise<DevIssuer> {
  const issuer = `${ISSUER}${space}`;
  const audience = `cotal-dev:${space}`;
  const { jwk, subject } = loadOrCreateDevIssuer(folder);
  const kid = "dev";
  const { kty, crv, x } = jwk;
  const keys: { keys: JWK[] } = { keys: [{ kty, crv, x, kid, alg: ALGORITHM, use: "sig" }] };
  const key = await importJWK({ ...jwk, alg: ALGORITHM }, ALGORITHM);
  const verifier = createIdentityProvider({
    issuer,
    audience,
    algorithms: [ALGORITHM],
    keys: createLocalJWKSet(keys),
    now,
  });
  const token = (): Promise<string> => {
    const seconds = Math.floor(now() / 1000);
    return new SignJWT({ dev: true })
      .setProtectedHeader({ alg: ALGORITHM, kid, typ: "JWT" })
      .setIssuer(issuer)
      .setAudience(audience)
      .setSubject(subject)
      .setIssuedAt(seconds)
      .setExpirationTime(seconds + TOKEN_TTL_SECONDS)
      .sign(key);
  };
  return {
    issuer,
    token,
    routes: [
      {
        method: "POST",
        path: ExchangePath.DevToken,
        guarded: true,
        handle: async () => ({
          status: 200,
          body: { idToken: await token(), expiresIn: TOKEN_TTL_SECONDS, dev: true },
        }),
      },
      { method: "GET", path: "/dev/jwks", guarded: false, handle: () => ({ status: 200, body: keys }) },
    ],
    withFallback: (other) => ({
      verify: (idToken) => {
        if (issuerOf(idToken) === issuer) return verifier.verify(idToken);
        return other === undefined
          ? Promise.resolve({ ok: false, fault: ProofFault.WrongIssuer })
          : other.verify(idToken);
      },
    }),
  };
}

/** The actor that the command line uses when it signs in with this issuer. */
export function developerPrincipal({ folder, ownerSecret }: AuthKeys, space: string): Principal {
  return principal(ownerToken(ownerSecret, `${ISSUER}${space}`, loadOrCreateDevIssuer(folder).subject), "cli");
}

/** Unverified. Use it only to choose a verifier. */
function issuerOf(idToken: string): unknown {
  return jsonObject(idToken.split(".", 2)[1] ?? "")?.["iss"];
}
