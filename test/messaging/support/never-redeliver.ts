import { jetstreamManager } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/transport-node";

const HOUR_NS = 3600e9;

/** Raises the ack wait of the existing inboxes and role queues to an hour, so a test need not time a redelivery. */
export async function neverRedeliver(store: NatsConnection): Promise<void> {
  const { consumers } = await jetstreamManager(store, { timeout: 30_000 });
  for (const stream of ["DM_main", "TASK_main"]) {
    for await (const { name, config } of consumers.list(stream)) {
      if (config.ack_wait !== HOUR_NS) await consumers.update(stream, name, { ack_wait: HOUR_NS });
    }
  }
}
