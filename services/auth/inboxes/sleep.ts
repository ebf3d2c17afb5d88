/**
 * Puts one inbox to sleep: stores the positions of its consumers, and then deletes them.
 *
 * Invariants
 * 1. The positions are read after the last token has expired, and stored by compare-and-set on the row that says so. A
 *    new token changes that row first, so nobody can read the inbox between the two.
 * 2. A consumer with unacknowledged messages is not deleted, because one position could not describe it.
 * 3. The broker cannot delete a consumer conditionally. The row therefore says when the credential that may delete it
 *    expires, and a wake-up waits for that time unless the deletion is known to have finished.
 */
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { type DurableState, durableState, ownStartSeq } from "../../../shared/core/broker/consumers/durable-state.ts";
import { type Row, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { deleteConsumer } from "../../../shared/core/broker/streams/ensure.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import {
  type InboxPosition,
  type InboxRow,
  type SleepingInbox,
  inboxKey,
} from "../../../shared/identity/rows/inboxes.ts";
import { INBOX_PARTS, type InboxPart, inboxConsumer } from "../../../shared/messaging/server/inbox-state.ts";
import { type InboxDeps, brokerTimeMs } from "./dependencies.ts";

export type SleepDeps = InboxDeps & {
  /** Opens a connection that may delete only this lifecycle's consumers, with a credential of that lifetime. */
  readonly cleaner: (target: Caller, lifeSeconds: number) => Promise<Pick<Connection, "nc" | "close">>;
};

/** Short, because an actor that returns just after a crash in the middle of a deletion has to wait for it. */
const CLEANER_SECONDS = 10;

/**
 * `row` must say that no token is valid. If it says `asleep` already, this deletes the consumers that were left behind,
 * and keeps the stored positions.
 */
export async function putToSleep(deps: SleepDeps, owner: Caller, row: Row<InboxRow>): Promise<void> {
  const asleep = row.value.state === "asleep" ? row.value : await readPositions(deps, owner);
  if (typeof asleep === "string") return deps.onEvent({ kind: asleep });
  const records = bucketOf(deps, "records");
  const key = inboxKey(owner.uid);
  const cleaner = await deps.cleaner(owner, CLEANER_SECONDS);
  try {
    const deletableUntil = Math.max(asleep.deletableUntil, nowSeconds() + CLEANER_SECONDS);
    const revision = await records.tryPut(key, { ...asleep, deletableUntil }, { ifRevision: row.revision });
    if (revision === undefined) return;
    await deleteConsumers(deps, cleaner, owner);
    // This brings back the earlier `deletableUntil`, whose process may only be frozen.
    await records.tryPut(key, asleep, { ifRevision: revision });
    deps.onEvent({ kind: row.value.state === "asleep" ? "leftovers-removed" : "slept" });
  } finally {
    await cleaner.close();
  }
}

/** Deletes the consumers of a retired lifecycle, which a wake-up created after the retirement had deleted them. */
export async function removeRetiredInbox(deps: SleepDeps, owner: Caller): Promise<void> {
  const cleaner = await deps.cleaner(owner, CLEANER_SECONDS);
  try {
    await deleteConsumers(deps, cleaner, owner);
    deps.onEvent({ kind: "removed" });
  } finally {
    await cleaner.close();
  }
}

async function deleteConsumers(deps: SleepDeps, { nc }: Pick<Connection, "nc">, owner: Caller): Promise<void> {
  for (const part of INBOX_PARTS) {
    const { stream, name } = inboxConsumer(deps.space, owner, part);
    await deps.writer.effect(() => deleteConsumer(nc, stream, name));
  }
}

/** Returns the row to store, or the reason why the inbox must stay awake. */
async function readPositions(deps: SleepDeps, owner: Caller): Promise<SleepingInbox | "in-use" | "missing-consumer"> {
  const read = (part: InboxPart): Promise<DurableState | undefined> => {
    const { stream, name } = inboxConsumer(deps.space, owner, part);
    return durableState(deps.store, stream, name);
  };
  const [dm, dlv] = await Promise.all([read("dm"), read("dlv")]);
  if (dm === undefined || dlv === undefined) return "missing-consumer";
  if ([dm, dlv].some((state) => isInUse(state) || isBeforeStart(state))) return "in-use";
  const sleptAt = await brokerTimeMs(deps);
  return { v: 1, state: "asleep", dm: positionOf(dm), dlv: positionOf(dlv), sleptAt, deletableUntil: 0 };
}

/** An auth service of an earlier version issues tokens without changing the row, so this looks for a reader as well. */
const isInUse = ({ unacked, openPulls }: DurableState): boolean => unacked > 0 || openPulls > 0;

/** A stream that lost its newest messages can leave a consumer there. A wake-up would skip to the start. */
const isBeforeStart = (state: DurableState): boolean => state.deliveredSeq + 1 < ownStartSeq(state);

function positionOf({ deliveredSeq, startSeq, createdAt, deliveredAt, settledAt }: DurableState): InboxPosition {
  return { next: Math.max(deliveredSeq + 1, startSeq), startSeq, createdAt, deliveredAt, settledAt };
}
