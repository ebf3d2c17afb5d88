/** Metrics and logs for the fan-out to member groups. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { GroupEvent } from "../fanout/groups.ts";
import { MAX_GROUPS } from "../../../shared/core/contract/space-settings.ts";

export function groupTelemetry({
  log,
  metrics,
}: Pick<Context<unknown>, "log" | "metrics">): (space: string, event: GroupEvent) => void {
  const copies = metrics.counter({
    name: `${metrics.prefix}copies_total`,
    help: "Copies written to members.",
    labels: ["space", "group"],
  });
  const skipped = metrics.counter({
    name: `${metrics.prefix}copies_skipped_total`,
    help: "Copies not written because the member had already handled the post live.",
    labels: ["space", "group"],
  });
  const position = metrics.gauge({
    name: `${metrics.prefix}fanout_position`,
    help: "Sequence of the last post that has been copied to every member.",
    labels: ["space", "group"],
  });
  const waiting = metrics.gauge({
    name: `${metrics.prefix}fanout_waiting_since_seconds`,
    help: "Storage time of the oldest post not yet copied, in Unix seconds; 0 if there is none.",
    labels: ["space", "group"],
  });
  const held = metrics.gauge({
    name: `${metrics.prefix}group_held`,
    help: "1 if this process writes the member group's copies, otherwise 0. The sum over all processes should be 1.",
    labels: ["space", "group"],
  });
  const fanout = metrics.counter({
    name: `${metrics.prefix}fanout_events_total`,
    help: "Other fan-out events, by kind: for example, this process claimed a member group, fan-out failed, a post was lost before it was copied, or a copy was removed.",
    labels: ["space", "group", "state"],
  });
  return (space, event) => {
    if (event.type === "numbered") {
      // Delete the series of removed groups, so that they do not look unserved.
      for (let gone = event.groups; gone < MAX_GROUPS; gone += 1) {
        for (const gauge of [position, waiting, held]) gauge.remove({ space, group: String(gone) });
      }
      return log.info("Active member groups", { space, groups: event.groups });
    }
    const group = String(event.group);
    if (event.type === "copies") return copies.inc({ space, group }, event.count);
    if (event.type === "skipped") return skipped.inc({ space, group }, event.count);
    if (event.type === "position") return position.set({ space, group }, event.position);
    if (event.type === "waiting") return waiting.set({ space, group }, (event.since ?? 0) / 1000);
    // `lost` refers to the group's lease, not to posts. The next holder reports the backlog, so clear it here.
    if (event.type === "lost") waiting.set({ space, group }, 0);
    if (event.type === "held" || event.type === "lost") held.set({ space, group }, event.type === "held" ? 1 : 0);
    fanout.inc(
      { space, group, state: event.type },
      event.type === "gap" || event.type === "swept" || event.type === "unresolved" ? event.count : 1,
    );
    if (event.type === "failed") {
      const { code, message } = event.error;
      log.warn("Member group failed; restarting it", { space, group, code, why: message });
    } else if (event.type === "rollback") {
      log.error("Stream lost its newest messages; rewinding the stored position", { space, ...event });
    } else if (event.type === "gap") {
      log.warn("Posts were removed from the stream before they were copied", { space, ...event });
    } else log.debug("fan-out", { space, ...event });
  };
}
