/**
 * Owner tokens (§2): `u_` and 26 lowercase base32 characters. They are derived by HMAC with the space's secret, so they
 * are stable for each person but cannot be guessed.
 */
import { createHmac } from "node:crypto";
import { DERIVED_OWNER_TOKEN, OWNER_LABEL } from "../../core/contract/grammar.ts";
import { badRequest } from "../../core/contract/errors.ts";
import { encodeToken } from "../../core/contract/principals.ts";
import { keepStart } from "../../core/contract/shorten.ts";

/** Derives the owner token for an issuer's subject. */
export function ownerToken(secret: Uint8Array, issuer: string, subject: string): string {
  const digest = createHmac("sha256", secret).update(`${issuer}\0${subject}`).digest();
  return `u_${encodeToken(digest, 26)}`;
}

/** Resolves `--owner` for static credentials: returns a token unchanged, or derives one from a label. */
export function staticOwner(secret: Uint8Array, text: string): string {
  if (DERIVED_OWNER_TOKEN.test(text)) return text;
  // `local` is reserved: it is the owner of every principal in an open space.
  if (text.startsWith("u_") || text === "local" || !OWNER_LABEL.test(text)) {
    throw badRequest(
      `${JSON.stringify(keepStart(text, 80))} is neither an owner token nor a label`,
      "use a short label such as acme, or a token that cotal printed before (u_ and 26 characters)",
    );
  }
  return ownerToken(secret, "static", text);
}

/** The owner token of a space's daemons. */
export function systemOwner(secret: Uint8Array, space: string): string {
  return ownerToken(secret, "system", space);
}

/**
 * The owner of a hosting platform's control manager, a manager that runs no agents (§13.1). `account` is the space's
 * front account. The prefix `p_` keeps the token apart from every user's.
 */
export function platformOwner(secret: Uint8Array, space: string, account: string): string {
  return ownerToken(secret, "platform", `${space}\0${account}`).replace("u_", "p_");
}
