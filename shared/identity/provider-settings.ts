/** Reads the options, or the fields of a team file, with which a publication accepts an identity provider's tokens. */
import { badRequest } from "../core/contract/errors.ts";
import { isLoopback } from "../core/http/proxy.ts";
import { parseClaimRule } from "./contract/claim-rules.ts";
import type { Provider } from "./contract/provider.ts";

type Settings = {
  readonly issuer?: string | undefined;
  readonly audience?: string | undefined;
  readonly allow?: readonly string[] | undefined;
  readonly nameClaim?: string | undefined;
};

export function providerOf({ issuer, audience, allow = [], nameClaim }: Settings): Provider | undefined {
  if ((issuer ?? audience ?? allow[0] ?? nameClaim) === undefined) return undefined;
  if (!issuer || !audience || allow.length === 0)
    throw badRequest("to admit people, give all of issuer, audience and allow", "nobody is admitted without a rule");
  const url = URL.parse(issuer);
  if (url?.protocol !== "https:" && !(url?.protocol === "http:" && isLoopback(url.hostname)))
    throw badRequest("issuer must start with https://", "http:// is allowed only on loopback");
  return { issuer, audience, rules: allow.map((rule) => parseClaimRule(rule, "allow")), claim: nameClaim ?? "sub" };
}
