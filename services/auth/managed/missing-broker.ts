/** What managed agents may do while one of a cluster's brokers is missing, and no disconnection can be proved. */
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import { NAME_AWAITS_BROKER } from "../../../shared/identity/contract/managed-identities.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";

/**
 * Returns dependencies with which a takeover accepts the word of the brokers that answer. The delivery service closes
 * the connections on the missing one when it returns. Never use them for a retirement, which frees the actor's name.
 */
export function ignoringMissingBroker(deps: AuthorityDeps): AuthorityDeps {
  if (deps.isStrict === true) return deps;
  return {
    ...deps,
    evictAndVerify: async (who) => {
      const found = await deps.evictAndVerify(who);
      const isGoneElsewhere = found.kind === "unknown" && found.isPartialScan === true;
      return isGoneElsewhere && (await deps.missingServer()) !== undefined ? { kind: "none" } : found;
    },
  };
}

/** For the name of a revoked actor. Throws at once if its retirement cannot finish, so that the caller can use another. */
export async function assertNameCanBeFreed(deps: AuthorityDeps, who: Principal): Promise<void> {
  const head = (await readHead(deps.ledger, who))?.value;
  if (head === undefined || head.state === "retired") return;
  const missing = await deps.missingServer();
  if (missing === undefined) return;
  throw new CotalError(
    ErrorCode.Unavailable,
    `an earlier actor named ${who.actor} may still be connected: ${missing}`,
    {
      outcome: Outcome.NotExecuted,
      next: "choose another name, or start or replace that broker",
      details: [{ kind: NAME_AWAITS_BROKER }],
    },
  );
}
