/** Checks the access token of a person whom a publication admits by a rule. */
import { type JWTPayload, type JWTVerifyGetKey, errors, jwtVerify } from "jose";
import type { Provider } from "../../shared/identity/contract/provider.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import type { Principal } from "../../shared/core/contract/principals.ts";
import { satisfiesRule, verifiedEmail } from "../../shared/identity/contract/claim-rules.ts";
import type { PersonEnrolArgs } from "../../shared/identity/contract/person-actor.ts";
import { IssuerMismatchError, issuerKeys } from "../../shared/identity/server/issuer-keys.ts";

/** Someone whose identity the server has checked. */
export type Person = Principal & Omit<PersonEnrolArgs, "secretDigest">;

export type Unidentified = { readonly refusal: "unauthenticated" | "not-admitted"; readonly message: string };

const ALGORITHMS = ["RS256", "PS256", "ES256", "EdDSA"];
const CLOCK_TOLERANCE_SECONDS = 10;

/** Only the operator adds issuers. */
const keysByIssuer = new Map<string, JWTVerifyGetKey>();

/** Returns the person's name. Throws `unavailable` if the provider's keys cannot be fetched. */
export async function nameInToken(provider: Provider, token: string): Promise<string | Unidentified> {
  const claims = await verify(provider, token);
  if (claims instanceof Error)
    return { refusal: "unauthenticated", message: `invalid access token: ${claims.message}` };
  if (!provider.rules.every((rule) => satisfiesRule(claims, rule)))
    return { refusal: "not-admitted", message: "your token's claims do not satisfy this publication's rules" };
  const name = provider.claim === "email" ? verifiedEmail(claims) : claims[provider.claim];
  if (typeof name === "string") return name;
  return { refusal: "not-admitted", message: `your token lacks the claim ${provider.claim}, or it is not verified` };
}

/** The keys are fetched for any token that names a usable algorithm. */
const UNSIGNED_TOKEN = `${Buffer.from('{"alg":"RS256"}').toString("base64url")}.e30.e30`;

/** Returns undefined if the provider's keys can be fetched. */
export const problemOf = (provider: Provider): Promise<string | undefined> =>
  verify(provider, UNSIGNED_TOKEN).then(
    () => undefined,
    (thrown: unknown) => toCotalError(thrown).message,
  );

/** Returns the error if the token is at fault. */
async function verify({ issuer, audience }: Provider, token: string): Promise<JWTPayload | Error> {
  const keys = keysByIssuer.get(issuer) ?? issuerKeys({ issuer, now: Date.now });
  keysByIssuer.set(issuer, keys);
  const checks = { algorithms: ALGORITHMS, clockTolerance: CLOCK_TOLERANCE_SECONDS, requiredClaims: ["exp"] };
  try {
    return (await jwtVerify(token, keys, { issuer, audience, ...checks })).payload;
  } catch (thrown) {
    if (thrown instanceof errors.JOSEError && !(thrown instanceof errors.JWKSInvalid)) return thrown;
    const cause = thrown instanceof IssuerMismatchError ? "it names itself differently" : toCotalError(thrown).message;
    throw notExecuted(ErrorCode.Unavailable, `cannot fetch the keys of ${issuer}: ${cause}`);
  }
}
