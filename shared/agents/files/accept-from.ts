/** The persona's `acceptFrom`: whose text may reach the model. */
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { DERIVED_OWNER_TOKEN } from "../../core/contract/grammar.ts";

export type SenderFilter = (sender: string) => boolean;

/**
 * An entry is `*` (anyone), `owner` (the actors and runs of the agent's owner), the name of one of those actors,
 * `OWNER.ACTOR`, or another owner as `OWNER.*` or as its token.
 */
export function senderFilter(owner: string, acceptFrom: readonly string[] = ["owner"]): SenderFilter {
  const allowed = new Set(
    acceptFrom.map((entry) => {
      if (entry === "owner") return `${owner}.*`;
      if (entry === "*" || entry.includes(".")) return entry;
      return DERIVED_OWNER_TOKEN.test(entry) ? `${entry}.*` : `${owner}.${entry.replaceAll("-", "_")}`;
    }),
  );
  return (sender) => allowed.has("*") || allowed.has(sender) || allowed.has(`${sender.split(".")[0]}.*`);
}

export const notAcceptedError = (agent: string, sender: string): CotalError =>
  notExecuted(
    ErrorCode.PermissionDenied,
    `${agent} does not accept prompts from ${sender}`,
    "add the sender to acceptFrom in its persona",
  );
