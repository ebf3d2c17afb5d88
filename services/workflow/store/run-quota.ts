/** Limits the runs, finished or not, that one owner has stored. */
import { type Quota, createQuota, readWorkLimits } from "../../../shared/daemon/retention.ts";
import type { RunTable } from "./run-table.ts";
import type { Store } from "./store.ts";

/** Calls `create`, unless the owner already has as many runs as it may. */
export type RunQuota = (owner: string, create: () => Promise<void>) => Promise<void>;

export function createRunQuota({ nc, space }: Store, table: RunTable): RunQuota {
  const quota: Quota = createQuota({
    of: "stored runs",
    next: "ask the operator to delete finished runs with cotal run prune, or to change cotal limits set work",
    count: async (owner) => {
      let count = 0;
      for await (const { startedBy } of table.stored()) if (startedBy.startsWith(`${owner}.`)) count += 1;
      return count;
    },
  });
  return async (owner, create) => quota(owner, (await readWorkLimits(nc, space)).workPerOwner, create);
}
