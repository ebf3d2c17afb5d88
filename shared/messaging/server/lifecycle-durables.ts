/**
 * Creates a lifecycle's durables: direct messages (`dm`), copies of posts (`dlv`) and the role queue (§8).
 *
 * Invariants
 * 1. The direct message durable starts after the current end of the stream. A retry keeps the original start.
 * 2. Every creation goes through `effect`, so that tests can inject a crash.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { spaceNames } from "../../core/contract/names.ts";
import type { Principal } from "../../core/contract/principals.ts";
import { type ConsumerSpec, dlvConsumer, dmConsumer, roleConsumer } from "../../core/broker/consumers/durables.ts";
import {
  type Drift,
  type StreamState,
  createConsumer,
  ensureConsumer,
  streamState,
  verifyConsumer,
} from "../../core/broker/streams/ensure.ts";
import type { Writer } from "../../core/broker/storage/write.ts";
import { mapConcurrent } from "../../core/async/map-concurrent.ts";
import { consumerDefinition, originMetadata } from "../../core/broker/consumers/durable-state.ts";
import { bucketOf } from "../../core/broker/storage/bucket.ts";
import { INBOX_PARTS, type InboxPart, SavedPosition, positionKey } from "../../identity/rows/inboxes.ts";
import { consumerAt, inboxConsumer, usesOneReplica } from "./inbox-state.ts";

export type LifecycleDurables = {
  readonly space: string;
  readonly principal: Principal;
  readonly uid: string;
  readonly role?: string | undefined;
  /** Whether the caller may save positions. If not, it creates replicated consumers, and the auth service reduces them. */
  readonly savesPositions?: boolean;
};

/** Idempotent. */
export async function ensureLifecycleDurables(
  nc: NatsConnection,
  { effect }: Pick<Writer, "effect">,
  lifecycle: LifecycleDurables,
): Promise<void> {
  const { space, principal, uid, role } = lifecycle;
  const stream = await streamState(nc, spaceNames(space).dm);
  const specs = { dm: dmConsumer(space, principal, uid, stream.lastSeq + 1), dlv: dlvConsumer(space, principal, uid) };
  const isCluster = nc.info?.cluster !== undefined;
  const ensure = async (part: InboxPart): Promise<void> => {
    const saved = isCluster ? await positionIfMissing(nc, lifecycle, part, stream) : undefined;
    if (saved === undefined) await ensureWithAnyStart(nc, specs[part]);
    else await createConsumer(nc, consumerAt(space, lifecycle, part, saved), originMetadata(saved));
  };
  // In a cluster, each may have to wait for an election.
  await mapConcurrent(INBOX_PARTS, isCluster ? INBOX_PARTS.length : 1, (part) => effect(() => ensure(part)));
  if (role !== undefined) await ensureRoleQueue(nc, { effect }, space, role);
}

/** Returns the saved position of a consumer that does not exist. If it is to have one replica, saves its first position. */
async function positionIfMissing(
  store: NatsConnection,
  lifecycle: LifecycleDurables,
  part: InboxPart,
  { lastSeq, atMs }: StreamState,
): Promise<SavedPosition | undefined> {
  const { space, savesPositions = false } = lifecycle;
  const { stream, name } = inboxConsumer(space, lifecycle, part);
  if ((await consumerDefinition(store, stream, name)) !== undefined) return undefined;
  const [records, key] = [bucketOf({ store, space }, "records"), positionKey(lifecycle, part)];
  if (savesPositions && (await usesOneReplica({ store, space }))) {
    const next = part === "dm" ? lastSeq + 1 : 1;
    const first: SavedPosition = { v: 1, next, startSeq: next, createdAt: atMs, readAt: atMs, isSingle: true };
    if ((await records.tryCreate(key, first)) !== undefined) return first;
  }
  return (await records.read(key, SavedPosition))?.value;
}

/** Creates the queue that a role's holders share. Idempotent. */
export async function ensureRoleQueue(
  nc: NatsConnection,
  { effect }: Pick<Writer, "effect">,
  space: string,
  role: string,
): Promise<void> {
  await effect(() => ensureConsumer(nc, roleConsumer(space, role)));
}

/** Like `ensureConsumer`, but accepts an existing durable with a different start. */
async function ensureWithAnyStart(nc: NatsConnection, spec: ConsumerSpec): Promise<void> {
  const drift = await verifyConsumer(nc, spec);
  if (drift.length > 0 && drift.every(isStartDrift)) return;
  await ensureConsumer(nc, spec);
}

/** Whether the difference is in the start position, which varies with activation time and restores. */
export function isStartDrift({ field }: Drift): boolean {
  return field === "opt_start_seq" || field === "deliver_policy";
}
