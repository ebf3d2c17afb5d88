/** Limits the results of actions, pool items and other journal commands that one owner has stored. */
import { LRUCache } from "lru-cache";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { FactReader } from "../../../shared/actions/server/facts.ts";
import { directCount } from "../../../shared/core/broker/storage/pages.ts";
import type { WorkLimits } from "../../../shared/spaces/contract/retention.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { resultFilters } from "../../../shared/actions/contract/subjects.ts";
import { createQuota, readWorkLimits } from "../../../shared/daemon/retention.ts";

/** Saves a read for each submission. */
const LIMITS_CACHE_MS = pollInterval(2000);

export function createResultQuota({ store, space }: FactReader): (owner: string) => Promise<void> {
  const limits = new LRUCache<string, WorkLimits>({
    max: 1,
    ttl: LIMITS_CACHE_MS,
    fetchMethod: () => readWorkLimits(store, space),
  });
  const count = (filter: string): Promise<number> => directCount(store, spaceNames(space).epf, filter);
  const quota = createQuota({
    of: "stored results",
    next: "ask the operator to change cotal limits set work",
    count: async (owner) => (await Promise.all(resultFilters(space, owner).map(count))).reduce((a, b) => a + b),
  });
  return async (owner) => quota(owner, (await limits.fetch(space))?.workPerOwner ?? null, () => Promise.resolve());
}
