/** Explains why the broker denied a command, in terms of the grant that would allow it. */
import { grantAdvice } from "../../core/contract/grant-advice.ts";
import type { Principal } from "../../core/contract/principals.ts";
import { DESCRIBE, isCoreEndpoint } from "../contract/wire/grammar.ts";
import { builtinCallers } from "./builtin-digests.ts";

export type MissingGrant = {
  readonly reason: string;
  readonly next: string;
  /** The grant is known to be what is missing. */
  readonly isCertain?: true;
};
type Denied = { readonly endpoint: string; readonly command: string; readonly route?: string };

export const WRONG_PROFILE: MissingGrant = {
  reason: "its profile does not allow that",
  next: "use a credential whose profile allows this command; if a credentials file should allow it, renew the file",
};

export function missingGrant(who: Principal, { endpoint, command, route }: Denied): MissingGrant {
  if (command === DESCRIBE || route === "inst") return WRONG_PROFILE;
  if (!isCoreEndpoint(endpoint)) {
    const all = route === "all" ? "@all" : "";
    return {
      reason: `it needs the capability ${endpoint}${all}, or ${endpoint}:NAME${all} if the command declares one`,
      next: grantAdvice(who, "capability", endpoint + all),
    };
  }
  const callers = builtinCallers(endpoint, command);
  const capabilities = callers.flatMap((caller) => (caller.startsWith("cap:") ? caller.slice(4) : []));
  const [first] = capabilities;
  if (first !== undefined)
    return {
      reason: `it needs the capability ${capabilities.join(" or ")}`,
      next: grantAdvice(who, "capability", first),
      isCertain: true,
    };
  if (!callers.includes("operator") || callers.includes("agent")) return WRONG_PROFILE;
  return { reason: "it needs the operator's credential", next: "ask the space's operator to do this" };
}
