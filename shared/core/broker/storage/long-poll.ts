/** Holds a read open until a stream has something new, without creating a consumer. */
import type { NatsConnection } from "@nats-io/transport-node";
import { waitAtMost } from "../../async/wait.ts";
import { type StreamPosition, leaderNext } from "./leader.ts";

/** How long `waitForEntry` waits. Clients use a longer deadline than this. */
const MAX_WAIT_MS = 5000;
/** A subscriber can see a message before it is stored, so the read is repeated at growing intervals. */
const RECHECK = { firstMs: 250, afterPublishMs: 2, factor: 4 } as const;

/** Resolves when a matching message is stored, after a few seconds, or on abort. It subscribes to the filter. */
export async function waitForEntry(
  nc: NatsConnection,
  { stream, filter, after }: StreamPosition,
  signal: AbortSignal,
): Promise<void> {
  const endsAt = performance.now() + MAX_WAIT_MS;
  let woken = Promise.withResolvers<true>();
  const wake = (): void => woken.resolve(true);
  const subscription = nc.subscribe(filter, { callback: wake });
  signal.addEventListener("abort", wake);
  try {
    let delayMs: number = RECHECK.firstMs;
    while (!signal.aborted && performance.now() < endsAt) {
      if ((await leaderNext(nc, stream, filter, after + 1)) !== undefined) return;
      const published = await waitAtMost(woken.promise, Math.max(1, Math.min(delayMs, endsAt - performance.now())));
      delayMs = published ? RECHECK.afterPublishMs : delayMs * RECHECK.factor;
      woken = Promise.withResolvers();
    }
  } finally {
    signal.removeEventListener("abort", wake);
    subscription.unsubscribe();
  }
}
