/**
 * Batches the unsubscribes of finished requests.
 *
 * An immediate UNSUB costs its own packet and wakes the broker. Instead, UNSUBs are written just after the next
 * request, so that they do not delay it, or after a short timeout.
 *
 * Invariants
 * 1. A subscription stays open for a short time after `add`. The caller ignores any messages that still arrive on it.
 * 2. `transport.ts` calls `flush` after each request, so it has at most `maxPending + 1` reply subscriptions open.
 * 3. The timer does not keep the process alive.
 */
import type { Subscription } from "@nats-io/transport-node";

const WAIT_MS = 20;

export type UnsubscribeBatcher = {
  readonly add: (subscription: Subscription) => void;
  readonly flush: () => void;
};

export function createUnsubscribeBatcher(): UnsubscribeBatcher {
  let queued: Subscription[] = [];
  let timer: NodeJS.Timeout | undefined;
  const flush = (): void => {
    if (queued.length === 0) return;
    const batch = queued;
    queued = [];
    for (const subscription of batch) if (!subscription.isClosed()) subscription.unsubscribe();
  };
  const onTimeout = (): void => {
    timer = undefined;
    flush();
  };
  return {
    flush,
    add: (subscription) => {
      queued.push(subscription);
      timer ??= setTimeout(onTimeout, WAIT_MS).unref();
    },
  };
}
