/** The persona's `acceptFrom`: whose text may reach the model. */
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { DERIVED_OWNER_TOKEN } from "../../core/contract/grammar.ts";

/** A refused role request is first offered again, because another holder of the role may accept its sender. */
export const ROLE_OFFERS = 4;

export type SenderFilter = (sender: string) => boolean;

/**
 * An entry is `*` (anyone), `owner` (the actors and runs of the agent's owner), the name of one of those actors,
 * `OWNER.ACTOR`, or another owner as `OWNER.*` or as its token.
 */
export function senderFilter(owner: string, acceptFrom: readonly string[] = ["owner"]): SenderFilter {
  const allowed = new Set(acceptFrom.map((entry) => patternOf(entry, owner)));
  return (sender) => allowed.has("*") || allowed.has(sender) || allowed.has(`${sender.split(".")[0]}.*`);
}

/** Returns `*`, `OWNER.*` or `OWNER.ACTOR`. */
function patternOf(entry: string, owner: string): string {
  if (entry === "owner") return `${owner}.*`;
  if (entry === "*" || entry.includes(".")) return entry;
  return DERIVED_OWNER_TOKEN.test(entry) ? `${entry}.*` : `${owner}.${entry.replaceAll("-", "_")}`;
}

export const notAcceptedError = (agent: string, sender: string): CotalError =>
  notExecuted(
    ErrorCode.PermissionDenied,
    `${agent} does not accept prompts from ${sender}`,
    "add the sender to acceptFrom in its persona",
  );
