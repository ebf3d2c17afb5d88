/**
 * Works out the position to save for a consumer.
 *
 * Invariants
 * 1. A position never passes an unacknowledged message. So creating the consumer again can only repeat messages.
 * 2. It falls below the inbox's start only if the stream has lost those sequences, and will use them again.
 */
import type { ConsumerInfo } from "@nats-io/jetstream";
import { ownStartSeq, stateOf } from "../../../shared/core/broker/consumers/durable-state.ts";
import { leaderNext } from "../../../shared/core/broker/storage/leader.ts";
import { streamPositions } from "../../../shared/core/broker/storage/rollback.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { InboxConsumer, SavedPosition } from "../../../shared/identity/rows/inboxes.ts";
import { inboxConsumer } from "../../../shared/messaging/server/inbox-state.ts";
import type { InboxDeps } from "./dependencies.ts";

/** The first sequence that the consumer may still deliver. It is before the inbox's start if the consumer is misplaced. */
export function firstUnsettled(info: ConsumerInfo): number {
  const state = stateOf(info);
  const { unacked, floorSeq, deliveredSeq } = state;
  if (unacked === 0) return deliveredSeq + 1;
  // The ack floor is 0 until the first ack.
  return floorSeq > 0 ? floorSeq + 1 : Math.min(ownStartSeq(state), deliveredSeq - unacked + 1);
}

/** The broker that has the consumer's only replica. `undefined` while it has several, and outside a cluster. */
export function brokerOf({ config, cluster }: ConsumerInfo): string | undefined {
  const isAlone = config.num_replicas === 1 && (cluster?.replicas ?? []).length === 0;
  return isAlone ? cluster?.leader : undefined;
}

/**
 * Moves `next` past other actors' messages, but not past `lastSeq`, which must have been read before. It asks the stream's
 * leader, because the consumer's own replica may lack the newest messages.
 */
export async function skipOthersMessages(
  { store, space }: InboxDeps,
  { owner, part }: InboxConsumer,
  next: number,
  lastSeq: number,
): Promise<number> {
  const { stream, config } = inboxConsumer(space, owner, part);
  const own = await leaderNext(store, stream, config.filter_subject, next);
  return Math.max(next, Math.min(own?.seq ?? Infinity, lastSeq + 1));
}

/** Lowers a position whose sequences were lost in a power cut, or with a stream that has been replaced. */
export async function validated(
  { store, space }: InboxDeps,
  { part }: InboxConsumer,
  saved: SavedPosition,
): Promise<SavedPosition> {
  const lastValid = await streamPositions(store, spaceNames(space)[part]).validate(saved.next - 1, saved.readAt);
  return { ...saved, next: lastValid + 1, startSeq: Math.min(saved.startSeq, lastValid + 1) };
}
