/** Metrics for the stored copies of posts. They never include a member's name. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";

export type CopyTelemetry = {
  readonly onRemoved: (copies: number) => void;
  readonly onLargestBacklog: (copies: number) => void;
};

export function copyTelemetry({ metrics }: Pick<Context<unknown>, "metrics">): (space: string) => CopyTelemetry {
  const removed = metrics.counter({
    name: `${metrics.prefix}copies_removed_total`,
    help: "Copies of posts that were removed because their member had handled them.",
    labels: ["space"],
  });
  const largest = metrics.gauge({
    name: `${metrics.prefix}largest_backlog`,
    help: "Most copies of posts that one member has not acknowledged, measured every minute. Inboxes with at most 200 copies are left out.",
    labels: ["space"],
  });
  return (space) => ({
    onRemoved: (copies) => removed.inc({ space }, copies),
    onLargestBacklog: (copies) => largest.set({ space }, copies),
  });
}
