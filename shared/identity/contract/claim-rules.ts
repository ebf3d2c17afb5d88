/** Rules that limit a space or a publication to some users of its identity provider, such as `hd=example.com` or `groups=eng|ops`. */
import { badRequest } from "../../core/contract/errors.ts";
import { isObject } from "../../core/contract/json.ts";

/** The claim must equal one of the values or, if it is a list, contain one. */
export type ClaimRule = { readonly claim: string; readonly values: readonly string[] };

type Claims = Readonly<Record<string, unknown>>;

export function parseClaimRule(text: string, setting = "COTAL_IDP_REQUIRED_CLAIMS"): ClaimRule {
  const [, claim = "", alternatives = ""] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  const values = alternatives.split("|").map((value) => value.trim());
  if (!values.includes("")) return { claim: claim.trim(), values };
  throw badRequest(
    `${setting} has an invalid rule: ${JSON.stringify(text)}`,
    "write CLAIM=VALUE, with | between alternatives and a comma between rules",
  );
}

export function satisfiesRule(claims: Claims, { claim, values }: ClaimRule): boolean {
  if (claim === "email") return values.some((value) => hasEmail(claims, value.toLowerCase()));
  // A name can contain dots, as URLs do, or be a path such as realm_access.roles.
  const child = (parent: unknown, name: string): unknown => (isObject(parent) ? parent[name] : undefined);
  const found = claims[claim] ?? claim.split(".").reduce(child, claims);
  const isScalar = (entry: unknown): boolean => ["string", "number", "boolean"].includes(typeof entry);
  return [found].flat().some((entry) => isScalar(entry) && values.includes(String(entry)));
}

/** `pattern` is an address or `*@DOMAIN`. Many providers let users enter any address, so it must be verified. */
function hasEmail(claims: Claims, pattern: string): boolean {
  const address = verifiedEmail(claims);
  return pattern.startsWith("*@") ? address?.endsWith(pattern.slice(1)) === true : address === pattern;
}

export function verifiedEmail({ email, email_verified: verified }: Claims): string | undefined {
  if (typeof email !== "string" || (verified !== true && verified !== "true")) return undefined;
  // ASCII only, because some other letters have an ASCII letter as their lower case.
  return email.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
}
