/** Metrics and logs for inboxes that fall asleep and wake. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { LogLimiter } from "../../../shared/daemon/process/rate-limited-log.ts";
import type { InboxEvent } from "../inboxes/dependencies.ts";

export function inboxTelemetry(
  { metrics, log }: Pick<Context<unknown>, "metrics" | "log">,
  limitLog: LogLimiter,
): (space: string) => (event: InboxEvent) => void {
  const events = metrics.counter({
    name: `${metrics.prefix}inbox_events_total`,
    help: "Inboxes that `slept`, were `woken`, or `failed` to sleep. An inbox stays awake if it is `in-use`, or has a `missing-consumer`, which `cotal doctor` reports. `leftovers-removed` counts sleeping inboxes whose consumers were deleted after an interruption, and `removed` those of retired actors.",
    labels: ["space", "result"],
  });
  return (space) => (event) => {
    events.inc({ space, result: event.kind });
    if (event.kind !== "failed") return;
    limitLog((dropped) => log.warn("Inbox sweep failed; retrying", { space, err: event.cause, ...dropped }));
  };
}
