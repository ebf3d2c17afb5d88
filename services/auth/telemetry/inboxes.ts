/** Metrics and logs for the inbox monitor. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { LogLimiter } from "../../../shared/daemon/process/rate-limited-log.ts";
import type { InboxEvent } from "../inboxes/dependencies.ts";

export function inboxTelemetry(
  { metrics, log }: Pick<Context<unknown>, "metrics" | "log">,
  limitLog: LogLimiter,
): (space: string) => (event: InboxEvent) => void {
  const events = metrics.counter({
    name: `${metrics.prefix}inbox_events_total`,
    help: "Inboxes that `slept` or were `woken`, and steps that `failed`. An inbox stays awake if it is `in-use`, or has a `missing-consumer`, which `cotal doctor` reports. Consumers with one replica are `recreated` after a loss, and `moved` to balance the brokers. `leftovers-removed` counts misplaced consumers that a wake-up deleted, and `removed` the inboxes of retired actors.",
    labels: ["space", "result"],
  });
  return (space) => (event) => {
    events.inc({ space, result: event.kind });
    if (event.kind === "recreated") {
      limitLog((dropped) => log.warn("Recreated a lost inbox consumer at its saved position", { space, ...dropped }));
    }
    if (event.kind !== "failed") return;
    limitLog((dropped) =>
      log.warn("Cannot check or repair an inbox; retrying", { space, err: event.cause, ...dropped }),
    );
  };
}
