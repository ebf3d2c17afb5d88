/** What the daemons that prune or limit stored work have in common. */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import { bucketOf } from "../core/broker/storage/bucket.ts";
import { pollInterval } from "../core/async/timings.ts";
import { repeat } from "../core/async/retry.ts";
import { alignedDelay } from "../core/async/wait.ts";
import { createKeyedQueue } from "../core/async/keyed-queue.ts";
import { NO_WORK_LIMITS, WORK_LIMITS_KEY, WorkLimits } from "../spaces/contract/retention.ts";
import { CotalError, ErrorCode, Outcome } from "../core/contract/errors.ts";
import { upToEntries } from "../core/cache-limit.ts";

const POLL_MS = pollInterval(10_000);
const LONGEST_INTERVAL_MS = 3_600_000;

export async function readWorkLimits(nc: NatsConnection, space: string): Promise<WorkLimits> {
  return (await bucketOf({ store: nc, space }, "records").read(WORK_LIMITS_KEY, WorkLimits))?.value ?? NO_WORK_LIMITS;
}

export type Sweeper = {
  /** `null` means that retention is off. */
  readonly retentionSeconds: () => Promise<number | null>;
  readonly sweep: (retentionMs: number) => Promise<unknown>;
  readonly onFault: (error: unknown) => void;
};

export const sweepIntervalMs = (retentionMs: number): number => Math.min(retentionMs / 10, LONGEST_INTERVAL_MS);

/** Sweeps ten times per retention period, at least hourly, and soon after the period changes or a sweep fails. */
export async function sweepUntilStopped(sweeper: Sweeper, stopping: AbortSignal): Promise<void> {
  let last = { retentionMs: 0, at: 0 };
  await repeat({ delay: () => alignedDelay(POLL_MS), signal: stopping, onError: sweeper.onFault }, async () => {
    const retentionMs = ((await sweeper.retentionSeconds()) ?? 0) * 1000;
    const isDue = performance.now() - last.at >= sweepIntervalMs(retentionMs);
    if (!isDue && retentionMs === last.retentionMs) return;
    if (retentionMs > 0) await sweeper.sweep(retentionMs);
    last = { retentionMs, at: performance.now() };
  });
}

const QUOTA_DETAIL = "ai.cotal.quota";

/** Unlike other `resource-exhausted` errors, this one does not pass by itself, so callers should not retry. */
export const isOverQuota = (error: unknown): boolean =>
  error instanceof CotalError && error.details.some(({ kind }) => kind === QUOTA_DETAIL);

export function quotaReached(message: string, next: string, limit: number): CotalError {
  const details = [{ kind: QUOTA_DETAIL, limit }];
  return new CotalError(ErrorCode.ResourceExhausted, message, { outcome: Outcome.NotExecuted, next, details });
}

export type QuotaRule = {
  /** What is counted, in the plural. */
  readonly of: string;
  readonly next: string;
  readonly count: (owner: string) => Promise<number>;
};

/** Calls `create`, unless the owner already has `limit` things. */
export type Quota = <T>(owner: string, limit: number | null, create: () => Promise<T>) => Promise<T>;

/**
 * Counting is slow, so a count is reused for a minute, together with what this process has created since. It is
 * repeated before every rejection. What other processes create within that minute can therefore exceed the limit.
 */
export function createQuota({ of, next, count }: QuotaRule): Quota {
  const owners = new LRUCache<string, { used: number }>({ ...upToEntries(10_000), ttl: 60_000 });
  const creating = new Set<{ readonly owner: string; readonly created: Promise<unknown> }>();
  const enqueue = createKeyedQueue();
  return async (owner, limit, create) => {
    if (limit === null) {
      owners.delete(owner);
      return create();
    }
    const started = await enqueue(owner, async () => {
      let tally = owners.get(owner);
      if (tally === undefined || tally.used >= limit) {
        await Promise.allSettled([...creating].filter((each) => each.owner === owner).map(({ created }) => created));
        owners.set(owner, (tally = { used: await count(owner) }));
      }
      if (tally.used >= limit) {
        const message = `the owner ${owner} has reached its quota of ${of}: it has ${tally.used}, and may have ${limit}`;
        throw quotaReached(message, next, limit);
      }
      tally.used += 1;
      const entry = { owner, created: create() };
      creating.add(entry);
      return entry;
    });
    return started.created.finally(() => creating.delete(started));
  };
}
