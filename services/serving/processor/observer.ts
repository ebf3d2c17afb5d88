/**
 * Appends a timeout to the service's log of inputs when an operation's deadline passes. Replies go to the same log, so
 * its order decides which came first.
 */
import type { Configuration, Invocation } from "../../../shared/serving/rows/records.ts";
import type { ServingStore } from "../store.ts";

/** Checks the pending operations at an interval, and returns a function that stops it. */
export function observeDeadlines(
  store: ServingStore,
  { service, observer }: Configuration,
  pending: () => readonly Invocation[],
  intervalMs: number,
): () => void {
  const reported = new WeakSet<Invocation>();
  const timer = setInterval(() => {
    const observedAt = Date.now();
    for (const slot of pending()) {
      if (slot.deadline > observedAt || reported.has(slot)) continue;
      reported.add(slot);
      const { principal, operation, correlation } = slot;
      // After a failure, the next check reports it again.
      store
        .append(service, observer, { kind: "timeout", principal, operation, correlation, observedAt })
        .catch(() => reported.delete(slot));
    }
  }, intervalMs);
  return () => clearInterval(timer);
}
