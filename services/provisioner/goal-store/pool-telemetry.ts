/** Metrics of work pools. Users choose the names of pools, so they are not labels. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { TerminalState } from "../../../shared/actions/contract/goal.ts";

export type PoolHooks = {
  readonly onItemFinished: (state: TerminalState) => void;
  readonly onLeaseExpired: () => void;
  readonly onPools: (depth: number, oldestMs: number) => void;
};

export function poolTelemetry(metrics: Context<unknown>["metrics"]): (space: string) => PoolHooks {
  const finished = metrics.counter({
    name: `${metrics.prefix}pool_items_finished_total`,
    help: "Pool items that finished, by terminal state.",
    labels: ["space", "result"],
  });
  const expired = metrics.counter({
    name: `${metrics.prefix}pool_leases_expired_total`,
    help: "Leases on pool items that expired without a result.",
    labels: ["space"],
  });
  const items = metrics.gauge({
    name: `${metrics.prefix}pool_items`,
    help: "Unfinished items in all work pools.",
    labels: ["space"],
  });
  const oldest = metrics.gauge({
    name: `${metrics.prefix}pool_oldest_item_seconds`,
    help: "Age of the oldest unfinished item in any work pool.",
    labels: ["space"],
  });
  return (space) => ({
    onItemFinished: (result) => finished.inc({ space, result }),
    onLeaseExpired: () => expired.inc({ space }),
    onPools: (depth, oldestMs) => {
      items.set({ space }, depth);
      oldest.set({ space }, oldestMs / 1000);
    },
  });
}
