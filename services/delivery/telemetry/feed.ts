/** Metrics and logs for the membership feed. They never include a principal or channel. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { FeedEvent } from "../feed/feed.ts";

/** Incomplete coverage is logged only when it starts, changes or ends. */
export function feedTelemetry({
  log,
  metrics,
}: Pick<Context<unknown>, "log" | "metrics">): (space: string) => (event: FeedEvent) => void {
  const scans = metrics.counter({
    name: `${metrics.prefix}membership_looks_total`,
    help: "Scans of channel subscribers for the membership feed, by whether they were complete.",
    labels: ["space", "result"],
  });
  const writes = metrics.counter({
    name: `${metrics.prefix}membership_writes_total`,
    help: "Rows of the membership feed that were written or removed.",
    labels: ["space"],
  });
  const rows = metrics.gauge({
    name: `${metrics.prefix}membership_rows`,
    help: "Principals in the membership feed, if this process writes it.",
    labels: ["space"],
  });
  return (space) => {
    let lastSignature: string | undefined;
    return (event) => {
      if (event.kind === "failed") {
        scans.inc({ space, result: "failed" });
        return log.warn("Could not update the membership feed; retrying", { space, err: event.error });
      }
      // `gap` is the reason if the scan was incomplete.
      const { counts, gap, ms } = event;
      scans.inc({ space, result: gap === undefined ? "complete" : "partial" });
      writes.inc({ space }, counts.written + counts.removed);
      rows.set({ space }, counts.rows);
      // Ignore numbers that change between scans.
      const signature = gap?.replaceAll(/\d+/g, "");
      if (signature !== lastSignature && gap !== undefined)
        log.warn("The membership feed is incomplete", { space, why: gap });
      if (signature !== lastSignature && gap === undefined)
        log.info("The membership feed is complete again", { space });
      lastSignature = signature;
      log.debug("Updated the membership feed", { space, ...counts, ms });
    };
  };
}
