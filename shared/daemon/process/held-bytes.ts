/** One limit on the bytes of all requests that this process is handling, over HTTP and NATS and in all of its spaces. */
import { ByteBudget } from "../../core/async/byte-budget.ts";
import type { Metrics } from "./metrics.ts";

/** Handling a request takes several times its size. The smallest container of a daemon has 384 MiB. */
export const MAX_HELD_BYTES = 16 * 1024 * 1024;

export const heldBytes = new ByteBudget(MAX_HELD_BYTES);

/** Returns a function that stops counting. */
export function countHeldBytes(metrics: Metrics): () => void {
  const held = metrics.gauge({
    name: `${metrics.prefix}held_bytes`,
    help: "The size of the requests that are being handled. The console and the triggers' listener also have this metric and the next.",
  });
  const refusals = metrics.counter({
    name: `${metrics.prefix}overload_refusals_total`,
    help: "Requests that were refused unread, because the process held too many bytes of others.",
  });
  // Prometheus does not see an increase in a series that starts at 1.
  refusals.inc({}, 0);
  return heldBytes.listen({ onHeld: (bytes) => held.set({}, bytes), onRefused: () => refusals.inc({}) });
}
