/**
 * Lists all inboxes, and marks those that nobody has been able to read for a while as idle. The monitor then gives their
 * consumers one replica. A new token clears the mark, and both sides write the row by compare-and-set.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { type DurableState, durableState, ownStartSeq } from "../../../shared/core/broker/consumers/durable-state.ts";
import { consumerNames } from "../../../shared/core/broker/consumers/list.ts";
import { type Row, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { deleteConsumer, streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { MAX_BEARER_SECONDS } from "../../../shared/identity/keys/bearer.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { INBOX_PARTS, type InboxRow, inboxKey, positionKey } from "../../../shared/identity/rows/inboxes.ts";
import { inboxConsumer, inboxOwnerOf } from "../../../shared/messaging/server/inbox-state.ts";
import type { InboxDeps } from "./dependencies.ts";
import type { InboxMonitor } from "./monitor.ts";
import { lifecycleState } from "./recreate.ts";

export type SweepDeps = InboxDeps & {
  /** How long after its last token has expired an inbox sleeps. 0 turns sleeping off. */
  readonly idleSeconds: number;
  /** In a static space, only managed agents use tokens. The others connect with a file, at any time. */
  readonly isStatic: boolean;
};

/** The default in a cluster. On one broker a consumer has one replica anyway. */
export const DEFAULT_IDLE_SECONDS = 3600;
/** Covers the difference between the clocks of the cluster's servers, each of which expires its own connections. */
export const MIN_IDLE_SECONDS = 10;

const CONCURRENCY = 4;
/** Covers the difference between the clocks of this process and of an edge that has issued a token. */
const CLOCK_SKEW_SECONDS = 120;

/** One pass. The failure of one inbox is reported, and does not stop the others. */
export async function sweepInboxes(deps: SweepDeps, monitor: InboxMonitor, signal?: AbortSignal): Promise<void> {
  const { owners, keys } = await listConsumers(deps);
  // The broker expires credentials by its own clock, so every expiry is compared with that.
  const { atMs } = await streamState(deps.store, spaceNames(deps.space).dm);
  await mapConcurrent([...owners.values()], CONCURRENCY, async (owner) => {
    if (signal?.aborted === true) return;
    await checkInbox(deps, monitor, owner, atMs).catch((cause: unknown) => deps.onEvent({ kind: "failed", cause }));
  });
  // The row of a retired actor disappears without a lasting marker.
  for (const key of monitor.inboxes.rows.keys()) if (!owners.has(key)) monitor.inboxes.rows.delete(key);
  monitor.review(keys);
}

/** Returns the owners by the keys of their inboxes, and the keys of their consumers' positions. */
async function listConsumers({ store, space }: SweepDeps) {
  const owners = new Map<string, Caller>();
  const keys = new Set<string>();
  for (const part of INBOX_PARTS) {
    for await (const name of consumerNames(store, spaceNames(space)[part])) {
      const owner = inboxOwnerOf(name);
      if (owner === undefined) continue;
      owners.set(inboxKey(owner.uid), owner);
      keys.add(positionKey(owner, part));
    }
  }
  return { owners, keys };
}

async function checkInbox(deps: SweepDeps, { inboxes }: InboxMonitor, owner: Caller, nowMs: number): Promise<void> {
  const key = inboxKey(owner.uid);
  if (!inboxes.rows.has(key)) await inboxes.reload(key);
  const row = inboxes.rows.get(key);
  if (row === undefined) return checkNewInbox(deps, owner);
  if (deps.idleSeconds === 0 || row.value.state === "asleep" || row.value.isIdle === true) return;
  if (row.value.usableUntil > nowMs / 1000 - deps.idleSeconds) return;
  await markIdle(deps, owner, row);
  await inboxes.reload(key);
}

async function markIdle(deps: SweepDeps, owner: Caller, { value, revision }: Row<InboxRow>): Promise<void> {
  for (const part of INBOX_PARTS) {
    const { stream, name } = inboxConsumer(deps.space, owner, part);
    const state = await durableState(deps.store, stream, name);
    if (state === undefined) return deps.onEvent({ kind: "missing-consumer" });
    if (isInUse(state) || isBeforeStart(state)) return deps.onEvent({ kind: "in-use" });
  }
  const idle = { ...value, isIdle: true };
  const written = await bucketOf(deps, "records").tryPut(inboxKey(owner.uid), idle, { ifRevision: revision });
  if (written !== undefined) deps.onEvent({ kind: "slept" });
}

/** One position could not describe such a consumer, so the loss of its broker would repeat messages. */
const isInUse = ({ unacked, openPulls }: DurableState): boolean => unacked > 0 || openPulls > 0;

/** A stream that lost its newest messages can leave a consumer there. */
const isBeforeStart = (state: DurableState): boolean => state.deliveredSeq + 1 < ownStartSeq(state);

async function checkNewInbox(deps: SweepDeps, owner: Caller): Promise<void> {
  const state = await lifecycleState(deps, owner);
  if (state === "unknown") return;
  if (state === "retired") return removeRetiredInbox(deps, owner);
  // A chat session has no actor row, and is retired when it ends.
  const actor = (await bucketOf(deps, "auth").read(actorKey.actor(owner.principal), ActorRow))?.value;
  if (actor?.lifecycleUid !== owner.uid || (deps.isStatic && actor.kind !== "managed")) return;
  const awake: InboxRow = { v: 1, state: "awake", usableUntil: nowSeconds() + MAX_BEARER_SECONDS + CLOCK_SKEW_SECONDS };
  await bucketOf(deps, "records").tryPut(inboxKey(owner.uid), awake, { ifRevision: undefined });
}

/** Deletes consumers that an interrupted process created after the retirement had deleted them. */
async function removeRetiredInbox({ store, space, onEvent }: SweepDeps, owner: Caller): Promise<void> {
  for (const part of INBOX_PARTS) {
    const { stream, name } = inboxConsumer(space, owner, part);
    await deleteConsumer(store, stream, name);
  }
  onEvent({ kind: "removed" });
}
