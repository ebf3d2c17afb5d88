/** Tells a cache when to forget. A restarted broker may have lost its newest messages, and then uses their sequences again. */
import type { NatsConnection } from "@nats-io/transport-node";

/** Returns a function whose result changes whenever the connection is lost or restored. */
export function countConnectionChanges(nc: NatsConnection): () => number {
  let changes = 0;
  const count = async (): Promise<void> => {
    for await (const { type } of nc.status()) if (type === "disconnect" || type === "reconnect") changes += 1;
  };
  void count();
  return () => changes;
}
