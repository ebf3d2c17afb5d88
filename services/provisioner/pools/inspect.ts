/** Scans all pools of a space: for the `pools` command, and periodically to update metrics and expire items. */
import type { DurableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import type { StoredEntry } from "../../../shared/core/broker/storage/leader.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import {
  POOLS_CLUSTER,
  type PoolInfo,
  type PoolItemInfo,
  type PoolsArgs,
} from "../../../shared/pools/contract/commands.ts";
import { poolOfDurable, submissionOfItem } from "../../../shared/pools/contract/subjects.ts";
import { PoolItem } from "../../../shared/pools/rows.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import type { Journal } from "../goal-store/context.ts";
import { EXPIRED, Pool } from "./pool.ts";
import { withdrawItems } from "./retired-targets.ts";

/** Per pool, so that a large expired backlog does not delay the rest of a sweep for long. */
const MAX_EXPIRED_PER_SWEEP = 2000;

/** Each pool is one consumer on the stream of work items (`epw`). */
async function* poolsOf(journal: Journal): AsyncGenerator<[Pool, DurableState]> {
  for await (const consumer of consumersOf(journal.store, journal.names.epw)) {
    const ref = poolOfDurable(consumer.name);
    if (ref !== undefined) yield [new Pool(journal, ref), consumer];
  }
}

export async function sweepPools(journal: Journal): Promise<void> {
  let [depth, oldestMs] = [0, 0];
  for await (const [pool, { pending, unacked }] of poolsOf(journal)) {
    const oldestAt = pending + unacked === 0 ? undefined : await expireOldest(pool).catch(journal.hooks.onFault);
    depth += pending + unacked;
    if (oldestAt !== undefined) oldestMs = Math.max(oldestMs, Date.now() - oldestAt);
  }
  journal.hooks.onPools(depth, oldestMs);
}

/** Returns when the oldest remaining item was accepted. */
async function expireOldest(pool: Pool): Promise<number | undefined> {
  let expired = 0;
  for await (const entry of pool.entries()) {
    const item = await pool.readItem(entry);
    if (item === undefined) continue;
    if (Date.now() < item.workExpiry || expired === MAX_EXPIRED_PER_SWEEP) return item.acceptedAt;
    await pool.withdraw(pool.subjects.keyOf(entry.subject), item, EXPIRED);
    expired += 1;
  }
  return undefined;
}

export const poolHandlers = (journal: Journal): HandlerTable =>
  handlersOf(POOLS_CLUSTER, {
    pools: async (args) => ({ pools: await listPools(journal, args) }),
    "pool-withdraw": (args) => withdrawItems(journal, args).then(() => ({})),
  });

async function listPools(journal: Journal, args: PoolsArgs): Promise<PoolInfo[]> {
  const pools: PoolInfo[] = [];
  let itemsLeft = args.items ?? 0;
  for await (const [pool, { pending, unacked, deliveries }] of poolsOf(journal)) {
    const { ref } = pool;
    if (ref.endpoint !== (args.endpoint ?? ref.endpoint) || ref.pool !== (args.pool ?? ref.pool)) continue;
    const capacity = (await pool.settings())?.capacity;
    const info: PoolInfo = { ...ref, capacity, depth: pending + unacked, started: unacked, deliveries, items: [] };
    for await (const entry of info.depth === 0 ? [] : pool.entries()) {
      info.oldestAt ??= entry.timeMs;
      if (itemsLeft === 0) break;
      itemsLeft -= 1;
      info.items.push(await describeItem(pool, entry));
    }
    pools.push(info);
  }
  return pools;
}

async function describeItem(pool: Pool, { subject, timeMs, data }: StoredEntry): Promise<PoolItemInfo> {
  const key = pool.subjects.keyOf(subject);
  const ref = submissionOfItem(pool.ref.endpoint, key);
  const { worker, fencingToken = 0, leaseDeadline = 0 } = (await pool.readLease(key))?.row ?? {};
  const lease = worker && Date.now() < leaseDeadline ? { worker: worker.id, deadline: leaseDeadline } : undefined;
  const target = PoolItem.safeParse(parseJson(data)).data?.target;
  // The fencing token rises by one with each lease, so it also counts the attempts.
  return { id: ref.id, from: dotForm(ref), acceptedAt: timeMs, attempts: fencingToken, lease, target };
}
