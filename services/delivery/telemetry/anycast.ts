/** Metrics and logs for requests to a role. They never include a request's body or ID. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { AnycastEvent } from "../anycast/anycast.ts";

export function anycastTelemetry({
  log,
  metrics,
}: Pick<Context<unknown>, "log" | "metrics">): (space: string, event: AnycastEvent) => void {
  const takes = metrics.counter({
    name: `${metrics.prefix}takes_total`,
    help: "Attempts to take a role request, by result. `dropped` means that the attempt was invalid and got no reply.",
    labels: ["space", "result"],
  });
  const notices = metrics.counter({
    name: `${metrics.prefix}notices_total`,
    help: "Status notices to senders of role requests, by whether they were published.",
    labels: ["space", "result"],
  });
  const rows = metrics.gauge({
    name: `${metrics.prefix}anycast_rows`,
    help: "Role request records found by the last sweep.",
    labels: ["space"],
  });
  const untaken = metrics.gauge({
    name: `${metrics.prefix}untaken_deliveries`,
    help: "Role requests that were delivered to a holder, but were still not taken in two consecutive sweeps.",
    labels: ["space"],
  });
  return (space, event) => {
    switch (event.kind) {
      case "answered":
        takes.inc({ space, result: event.result });
        return log.debug("Answered a take", { space, result: event.result, milliseconds: event.milliseconds });
      case "dropped":
        takes.inc({ space, result: "dropped" });
        return log.debug("Dropped a take", { space, why: event.why });
      case "failed":
        return log.warn("Could not process a take", { space, error: event.cause });
      case "noticed":
        return notices.inc({ space, result: "published" });
      case "notice-failed":
        notices.inc({ space, result: "failed" });
        return log.warn("Could not publish a notice; it remains pending", { space, error: event.cause });
      case "swept": {
        const { rows: found, removed, unreadable, failed, cause } = event.swept;
        rows.set({ space }, found);
        untaken.set(
          { space },
          event.untaken.reduce((sum, { count }) => sum + count, 0),
        );
        for (const { role, count } of event.untaken) log.warn(UNTAKEN, { space, role, count, next: UNTAKEN_ADVICE });
        if (unreadable > 0) log.error("Some role request records are unreadable", { space, unreadable });
        if (failed > 0) log.warn("Could not sweep some role request records", { space, failed, error: cause });
        return log.debug("Swept role request records", { space, rows: found, removed });
      }
      case "sweep-failed":
        return log.warn("Role request sweep failed", { space, error: event.cause });
    }
  };
}

const UNTAKEN = "A role holder has fetched requests without taking them";
const UNTAKEN_ADVICE =
  "check the role's holders: one may be prefetching too much, not reading, or running a version without takes";
