/** Compares account JWTs by what they mean. Every signing gives a JWT, and each of its activation tokens, a new id and time. */
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { jsonObject } from "../../../shared/core/keys/nats-jwt.ts";

const Import = z.looseObject({ token: z.string().optional() });
const AccountClaims = z.looseObject({
  nats: z.looseObject({
    imports: z.array(Import).default([]),
    exports: z.array(z.unknown()).default([]),
    signing_keys: z.array(z.unknown()).default([]),
  }),
});

const payloadOf = (jwt: string) => ({ ...jsonObject(jwt.split(".")[1] ?? ""), iat: undefined, jti: undefined });

/** The broker checks a JWT's signature before it stores it, so the issuer can be believed. */
function claimsOf(jwt: string) {
  const claims = AccountClaims.safeParse(payloadOf(jwt)).data;
  if (claims === undefined) return undefined;
  const imports = claims.nats.imports.map(({ token = "", ...rest }) => ({ ...rest, token: payloadOf(token) }));
  return { ...claims, nats: { ...claims.nats, imports } };
}

export function hasSameClaims(stored: string, wanted: string): boolean {
  const claims = claimsOf(stored);
  return claims !== undefined && isDeepStrictEqual(claims, claimsOf(wanted));
}

/** Whether the stored store account already has the wanted exports, and accepts activation tokens from `signer`. */
export function servesImports(stored: string, wanted: string, signer: string): boolean {
  const { exports, signing_keys: signers = [] } = claimsOf(stored)?.nats ?? {};
  return signers.includes(signer) && isDeepStrictEqual(exports, claimsOf(wanted)?.nats.exports);
}
