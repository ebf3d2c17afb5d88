/** The notifier's metrics and log lines. */
import type { SpaceLocation } from "../../../launcher/stack/notifier.ts";
import type { ClientProcess } from "../process.ts";
import type { Destination } from "./destinations.ts";
import type { OutboxListener } from "./outbox.ts";

export type Telemetry = {
  readonly warn: (message: string) => void;
  readonly outbox: (location: SpaceLocation, destination: Destination) => OutboxListener;
  readonly problems: (location: SpaceLocation, count: number) => void;
  readonly forget: (location: SpaceLocation) => void;
};

export function createTelemetry({ metrics, warn }: ClientProcess): Telemetry {
  const notifications = metrics.counter({
    name: `${metrics.prefix}notifications_total`,
    help: "Notifications by class (webhook or desktop) and result: sent, failed (one attempt) or dropped (given up).",
    labels: ["space", "class", "result"],
  });
  const queued = metrics.gauge({
    name: `${metrics.prefix}queued_notifications`,
    help: "Notifications that wait to be sent.",
    labels: ["space", "class"],
  });
  const failures = metrics.gauge({
    name: `${metrics.prefix}consecutive_failures`,
    help: "Failed attempts since a notification was last accepted.",
    labels: ["space", "class"],
  });
  const problems = metrics.gauge({
    name: `${metrics.prefix}current_problems`,
    help: "Problems that keep the notifier from seeing events, such as an expired sign-in.",
    labels: ["space"],
  });
  return {
    warn,
    outbox:
      ({ space }, { name, label }) =>
      ({ queue, failing }, result, count) => {
        const labels = { space, class: name };
        queued.set(labels, queue.length);
        failures.set(labels, failing?.attempts ?? 0);
        if (result !== undefined) notifications.inc({ ...labels, result }, count);
        if (result === "failed") warn(`Space ${space}: cannot notify ${label}: ${failing?.reason}`);
        if (result === "dropped") warn(`Space ${space}: gave up on ${count} of the notifications for ${label}`);
      },
    problems: ({ space }, count) => problems.set({ space }, count),
    forget: ({ space }) => {
      problems.remove({ space });
      for (const gauge of [queued, failures])
        for (const name of ["webhook", "desktop"]) gauge.remove({ space, class: name });
    },
  };
}
