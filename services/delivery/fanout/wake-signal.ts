/**
 * Wakes fan-out writers when there may be work, so that each need not poll.
 *
 * Invariants
 * 1. A wake-up is only a hint. Writers read the store for themselves, and also wake periodically.
 * 2. Every post, read list change and reconnect wakes all writers. A run's read list does not, because a run gets no copies.
 * 3. A subscription sees a post slightly before the stream can return it. One shared poller therefore rechecks the
 *    store's last sequences with backoff, and wakes the writers again if they have advanced.
 */
import type { NatsConnection, Subscription } from "@nats-io/transport-node";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { kvAll, kvKeyOf } from "../../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { isRunLifecycle } from "../../../shared/identity/rows/runs.ts";
import { follow } from "../../../shared/core/broker/storage/follow.ts";

export type WakeSignal = {
  /** Wakes only this signal's waiter. */
  readonly wake: () => void;
  /** Resolves on a wake-up or timeout. Supports one waiter. */
  readonly wait: (timeoutMs?: number) => Promise<void>;
  /** Creates a signal for another waiter. It must be stopped separately. */
  readonly fork: () => WakeSignal;
  /** Wakes the waiter. On the root signal, also stops the subscriptions and the poller. */
  readonly stop: () => void;
};

/** Fallback wake-up interval. */
const IDLE_MS = 5000;
const ignore = (): void => undefined;
/** Poll delays after a wake-up. The last one repeats. */
const POLL_DELAYS_MS = [0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 1000, 1000, 1000, 1000, 30_000];

export function createWakeSignal(nc: NatsConnection, space: string): WakeSignal {
  const { chat, bucket } = spaceNames(space);
  const latches = new Set<Latch>();
  const pollerLatch = createLatch();
  const stopping = new AbortController();
  const wakeAll = (): void => {
    for (const latch of latches) latch.notify();
  };
  const onActivity = (): void => {
    wakeAll();
    pollerLatch.notify();
  };
  const subscriptions: Subscription[] = [
    nc.subscribe(spaceSubjects(space).chatAll, { callback: onActivity }),
    nc.subscribe(kvAll(bucket.acl), {
      callback: (error, message) => {
        if (error !== null || !isRunLifecycle(kvKeyOf(bucket.acl, message.subject) ?? "")) onActivity();
      },
    }),
  ];
  void onReconnect(nc, onActivity);
  // Only the ACL bucket's last sequence is needed, to detect a changed read list, so its rows are ignored.
  const lists = follow(nc, bucket.acl, ignore, ignore);
  const readPositions = async (): Promise<string> => {
    const [{ lastSeq }] = await Promise.all([streamState(nc, chat), lists.refresh()]);
    return `${lastSeq} ${lists.seq()}`;
  };
  const hasWaiter = (): boolean => [...latches].some((latch) => latch.isWaiting());
  void poll(pollerLatch, { readPositions, wakeAll, hasWaiter }, stopping.signal);

  const createSignal = (onStop: () => void): WakeSignal => {
    const latch = createLatch();
    latches.add(latch);
    return {
      wake: latch.notify,
      wait: async (timeoutMs = IDLE_MS) => {
        await latch.wait(timeoutMs);
      },
      fork: () => createSignal(ignore),
      stop: () => {
        onStop();
        latches.delete(latch);
        latch.notify();
      },
    };
  };
  return createSignal(() => {
    for (const subscription of subscriptions) subscription.unsubscribe();
    stopping.abort();
    onActivity();
  });
}

/** The subscriptions miss what is stored while the connection is down. */
async function onReconnect(nc: NatsConnection, callback: () => void): Promise<void> {
  for await (const { type } of nc.status()) if (type === "reconnect") callback();
}

type PollDeps = {
  readonly readPositions: () => Promise<string>;
  readonly wakeAll: () => void;
  readonly hasWaiter: () => boolean;
};

async function poll(
  pollerLatch: Latch,
  { readPositions, wakeAll, hasWaiter }: PollDeps,
  stopping: AbortSignal,
): Promise<void> {
  let [attempt, lastPositions] = [0, ""];
  while (!stopping.aborted) {
    // New activity has just woken the writers, so skip this poll and restart the backoff.
    if (await pollerLatch.wait(POLL_DELAYS_MS[attempt] ?? IDLE_MS)) {
      attempt = 0;
      continue;
    }
    attempt = Math.min(attempt + 1, POLL_DELAYS_MS.length - 1);
    // Writers that are not waiting will read the store anyway.
    if (!hasWaiter()) continue;
    // If the broker is unreachable, the writers' fallback interval applies.
    const positions = await readPositions().catch(() => lastPositions);
    if (positions === lastPositions) continue;
    lastPositions = positions;
    wakeAll();
  }
}

type Latch = {
  readonly notify: () => void;
  readonly isWaiting: () => boolean;
  /** Resolves true if notified since the last call, or false on timeout. */
  readonly wait: (timeoutMs: number) => Promise<boolean>;
};

function createLatch(): Latch {
  let wake: (() => void) | undefined;
  let isNotified = false;
  return {
    isWaiting: () => wake !== undefined,
    notify: () => {
      isNotified = true;
      wake?.();
    },
    wait: async (timeoutMs) => {
      if (!isNotified) {
        await new Promise<void>((resolve) => {
          const timer = setTimeout(resolve, timeoutMs);
          wake = () => {
            clearTimeout(timer);
            resolve();
          };
        });
        wake = undefined;
      }
      const wasNotified = isNotified;
      isNotified = false;
      return wasNotified;
    },
  };
}
