/** Answers `pool-withdraw`: ends the items of an actor that is being retired (§13.1). */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { readDecision } from "../../../shared/actions/server/facts.ts";
import type { WithdrawArgs } from "../../../shared/pools/contract/commands.ts";
import { poolOfRoute, submissionOfItem } from "../../../shared/pools/contract/subjects.ts";
import { originOf } from "../../../shared/pools/rows.ts";
import type { Journal } from "../goal-store/context.ts";
import { Pool } from "./pool.ts";

const CONCURRENT_ITEMS = 32;

/** Checks each item's target itself, so a caller cannot end the work for an active actor. */
export async function withdrawItems(journal: Journal, { items }: WithdrawArgs): Promise<void> {
  await mapConcurrent(items, CONCURRENT_ITEMS, async ({ endpoint, item }) => {
    const fact = await readDecision(journal, submissionOfItem(endpoint, item));
    // An item that has finished may have been pruned since the caller found it.
    if (fact?.decision !== "accepted") return;
    const pool = poolOfRoute(fact.route);
    const result = pool && (await new Pool(journal, { endpoint, pool }).withdrawIfTargetRetired(item, originOf(fact)));
    if (result) return;
    throw notExecuted(ErrorCode.FailedPrecondition, `${item} at ${endpoint} is not a pool item for a retired actor`);
  });
}
