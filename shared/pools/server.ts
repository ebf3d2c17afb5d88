/** The step of a retirement that ends the pool items which target the actor (§13.1). */
import { mapConcurrent } from "../core/async/map-concurrent.ts";
import { type FactReader, readDecision } from "../actions/server/facts.ts";
import { parseObligationKey } from "../actions/server/submissions.ts";
import type { WithdrawAccepted } from "../identity/server/lifecycle/obligations.ts";
import { MAX_BATCH, type WithdrawArgs } from "./contract/commands.ts";
import { itemKey, poolOfRoute } from "./contract/subjects.ts";

const CONCURRENT_READS = 32;

/** `withdraw` is the provisioner's `pool-withdraw`. Without such items it is not called, so the provisioner may be down. */
export function withdrawPoolItems(
  facts: FactReader,
  withdraw: (args: WithdrawArgs) => Promise<unknown>,
): WithdrawAccepted {
  // The route is taken from the decision. The obligation may have that of another submission with the same id.
  const itemOf = async (key: string): Promise<WithdrawArgs["items"]> => {
    const { ref } = parseObligationKey(key);
    const fact = await readDecision(facts, ref);
    const isItem = fact?.decision === "accepted" && poolOfRoute(fact.route) !== undefined;
    return isItem ? [{ endpoint: ref.endpoint, item: itemKey(ref) }] : [];
  };
  return async (keys) => {
    for (let start = 0; start < keys.length; start += MAX_BATCH) {
      const items = (await mapConcurrent(keys.slice(start, start + MAX_BATCH), CONCURRENT_READS, itemOf)).flat();
      if (items.length > 0) await withdraw({ items });
    }
  };
}
