/** Limits the results of actions, pool items and other journal commands that one owner has stored. */
import { LRUCache } from "lru-cache";
import { pollInterval } from "../../../shared/async/timings.ts";
import type { FactReader } from "../../../shared/broker/journal/facts.ts";
import { directCount } from "../../../shared/broker/storage/pages.ts";
import type { WorkLimits } from "../../../shared/protocol/api/retention-contract.ts";
import { spaceNames } from "../../../shared/protocol/base/names.ts";
import { resultFilters } from "../../../shared/protocol/journal/subjects.ts";
import { createQuota, readWorkLimits } from "../../../shared/service/retention.ts";

/** Saves a read for each submission. */
const LIMITS_CACHE_MS = pollInterval(2000);

export function createResultQuota({ store, space }: FactReader): (owner: string) => Promise<void> {
  const limits = new LRUCache<string, WorkLimits>({
    max: 1,
    ttl: LIMITS_CACHE_MS,
    fetchMethod: () => readWorkLimits(store, space),
  });
  const count = (filter: string): Promise<number> => directCount(store, spaceNames(space).epf, filter, 0);
  const quota = createQuota({
    of: "stored results",
    next: "ask the operator to change cotal limits set work",
    count: async (owner) => (await Promise.all(resultFilters(space, owner).map(count))).reduce((a, b) => a + b),
  });
  return async (owner) => quota(owner, (await limits.fetch(space))?.workPerOwner ?? null, () => Promise.resolve());
}
