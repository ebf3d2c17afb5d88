/**
 * The broker's NATS operator and system account, which all its spaces share (§9).
 *
 * Invariant: the two JWTs follow from the key files, including the `.next` files of a rotation (`broker-rotation.ts`).
 * Out-of-date ones are rewritten, and the broker loads them at its next start.
 */
import { encodeToken } from "../../shared/core/contract/principals.ts";
import { readOrCreateFile, readOrCreateKey, trustPaths, writePrivate } from "../../shared/identity/keys/folder.ts";
import { OPERATOR_NKEY } from "../../shared/core/contract/grammar.ts";
import { jsonObject, verifiedClaims } from "../../shared/core/keys/nats-jwt.ts";
import { operatorJwt, systemJwt, strictOperatorJwt } from "./account-jwts.ts";
import { type SigningKey, newKey, type KeyKind } from "../../shared/core/keys/keys.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { generateLifecycleUid, generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import type { Credential } from "../../shared/identity/keys/creds.ts";
import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { existsSync } from "node:fs";
import { z } from "zod";
import { nextKeyFile } from "../../shared/identity/keys/auth-folder.ts";
import { readUserJwt } from "../../shared/identity/keys/user-jwt.ts";
import { CredentialLifetime } from "../../shared/core/keys/lifetimes.ts";

/** `operator` signs accounts. `system` is the system account's identity key, and `systemSigner` signs its users. */
export type BrokerTrust = {
  readonly operator: SigningKey;
  readonly system: SigningKey;
  readonly systemSigner: SigningKey;
  readonly operatorJwt: string;
  readonly systemJwt: string;
};

/** Reads the keys and JWTs from the state directory, creating any that are missing. */
export async function ensureBrokerTrust(state: string): Promise<BrokerTrust> {
  const paths = trustPaths(state);
  const operator = readOrCreateKey(paths.operatorKey, "operator");
  const system = readOrCreateKey(paths.systemKey, "account");
  const systemSigner = readOrCreateKey(paths.systemSigner, "account");
  const initialJwt = await operatorJwt(operator, system.publicKey);
  const stored = readOrCreateFile(paths.operatorJwt, () => initialJwt, trusting(operator));
  const trusted = trustedKeys(stored);
  // Update the system JWT first, while the stored operator JWT still trusts the key that signed the previous one.
  const currentSystemJwt = updateJwt(
    paths.systemJwt,
    await systemJwt(operator, system, systemSigner, ...upcomingKey(paths.systemSigner, "account")),
    signedBy(trusted, system),
  );
  const wanted = [operator, ...upcomingKey(paths.operatorKey, "operator")].map(({ publicKey }) => publicKey);
  const current = isDeepStrictEqual(trusted, wanted) ? stored : await strictOperatorJwt(wanted, system.publicKey);
  if (current !== stored) writePrivate(paths.operatorJwt, current);
  return { operator, system, systemSigner, operatorJwt: current, systemJwt: currentSystemJwt };
}

/** The key that an unfinished rotation will install at `path`, as a list of one or none. */
export const upcomingKey = (path: string, kind: KeyKind): SigningKey[] =>
  existsSync(nextKeyFile(path)) ? [readOrCreateKey(nextKeyFile(path), kind)] : [];

const Claims = z.object({
  iss: z.string(),
  nats: z.looseObject({ signing_keys: z.array(z.string()).optional() }),
});
const claimsOf = (jwt: string): z.infer<typeof Claims> => Claims.parse(jsonObject(jwt.split(".")[1] ?? ""));

/** The keys that may sign accounts under this operator JWT. Before the first rotation, that is the operator itself. */
export function trustedKeys(jwt: string): string[] {
  const { iss, nats } = claimsOf(jwt);
  return nats.signing_keys ?? [iss];
}

/** Returns the stored JWT, which must pass `check`. It is replaced by `fresh` if their issuers or claims differ. */
function updateJwt(path: string, fresh: string, check: (jwt: string) => string): string {
  const stored = readOrCreateFile(path, () => fresh, check);
  if (isDeepStrictEqual(claimsOf(stored), claimsOf(fresh))) return stored;
  writePrivate(path, fresh);
  return fresh;
}

const MAX_JWT_BYTES = 64 * 1024;

/** Returns a check that a JWT is an operator's and trusts `key`. Otherwise the broker would reject our accounts. */
function trusting(key: SigningKey): (jwt: string) => string {
  return (jwt) => {
    if (!trustedKeys(jwt).includes(key.publicKey)) throw new TypeError("the operator key is not trusted");
    const { iss } = claimsOf(jwt);
    return signedBy([iss], { publicKey: iss })(jwt);
  };
}

/** Returns a check that one of `issuers` issued a JWT to `subject`. */
function signedBy(issuers: readonly string[], subject: Pick<SigningKey, "publicKey">): (jwt: string) => string {
  return (jwt) => {
    const result = verifiedClaims(Buffer.from(jwt), MAX_JWT_BYTES, OPERATOR_NKEY);
    if (!result.ok || !issuers.includes(result.issuer) || result.claims["sub"] !== subject.publicKey) {
      throw new TypeError("unexpected issuer or subject");
    }
    return jwt;
  };
}

/** Mints a system-account credential that lasts minutes and is never written to disk. */
export async function systemCredential(trust: BrokerTrust, nowSeconds: number): Promise<Credential> {
  const user = newKey("user");
  const owner = `u_${encodeToken(Buffer.from(trust.operator.publicKey.slice(1)), 26)}`;
  const { jwt } = await mintUser({
    profile: "system-administrator",
    scope: {
      space: "broker",
      holder: { principal: principal(owner, "trust"), uid: generateLifecycleUid(randomBytes) },
      inboxNonce: generateNonce(randomBytes),
    },
    account: Account.System,
    accountKey: trust.system.publicKey,
    signer: trust.systemSigner,
    userKey: user.publicKey,
    expires: nowSeconds + CredentialLifetime.OneShot,
    limits: { subs: 100, payload: -1 },
  });
  return { view: readUserJwt(jwt), jwt, sign: user.sign };
}
