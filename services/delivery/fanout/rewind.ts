/**
 * Rewinds a member group's stored positions after a rollback, in which a stream loses its newest messages and reuses
 * their sequences. Otherwise fan-out would skip the new messages. See `shared/core/broker/storage/rollback.ts`.
 *
 * Invariants
 * 1. A rollback is recorded before it is repaired, so a crash cannot hide it.
 * 2. Each position is validated against the time it was stored, so the next writer completes an interrupted repair.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { leaderGet } from "../../../shared/core/broker/storage/leader.ts";
import {
  type PositionValidator,
  bucketPositions,
  chatPositions,
  recordRollback,
} from "../../../shared/core/broker/storage/rollback.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import type { MarkerRow } from "../../../shared/messaging/rows.ts";
import { createRowWriter } from "./member-store.ts";
import type { FanoutEvent } from "./types.ts";
import type { MemberCache } from "./member-cache.ts";

type RewindDeps = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly writer: Writer;
  readonly onEvent: (event: FanoutEvent) => void;
};

/**
 * Returns the corrected marker to store, or `row` itself if nothing was lost. A marker points into three streams:
 * - read lists: `acl` is the last change that fan-out has applied
 * - memberships: `joins` has a pair for each running backfill, [membership row revision, last CHAT sequence copied]
 * - CHAT: `sequence` is the last post copied to all members, and `part` a post copied to only some
 */
export async function rewindMarker(deps: RewindDeps, row: MarkerRow, storedAtMs: number): Promise<MarkerRow> {
  const { nc, space } = deps;
  const { bucket } = spaceNames(space);
  const { part, joins, ...rest } = row;
  const lastPostSeq = part?.sequence ?? row.sequence;
  const lastJoinRevision = Math.max(0, ...(joins ?? []).map(([revision]) => revision));
  const acl = await rewind(deps, bucketPositions(nc, bucket.acl), row.acl, storedAtMs);
  const members = await rewind(deps, bucketPositions(nc, bucket.members), lastJoinRevision, storedAtMs);
  const chat = await rewind(deps, chatPositions(nc, space), lastPostSeq, storedAtMs);
  if (acl === row.acl && members === lastJoinRevision && chat === lastPostSeq) return row;
  const rewound: MarkerRow = { ...rest, acl, sequence: Math.min(row.sequence, chat) };
  if (part !== undefined && chat === lastPostSeq) rewound.part = part;
  if (joins !== undefined) {
    rewound.joins = joins
      .filter(([revision]) => revision <= members)
      .map(([revision, upTo]) => [revision, Math.min(upTo, chat)]);
  }
  return rewound;
}

/** Rewinds the CHAT sequences at which members joined and left. Those up to `position` are known to be valid. */
export async function rewindMemberships(deps: RewindDeps, memberCache: MemberCache, position: number): Promise<void> {
  const { nc, space, writer } = deps;
  const rows = createRowWriter(space, writer, memberCache);
  for (const member of Array.from(memberCache.memberships.all())) {
    const { row, revision } = member;
    const cursor = row.state === "left" ? row.leave : row.join;
    if (cursor <= position) continue;
    const stored = await leaderGet(nc, bucketStream(spaceNames(space).bucket.members), revision);
    if (stored === undefined) continue;
    const valid = await rewind(deps, chatPositions(nc, space), cursor, stored.timeMs);
    if (valid === cursor) continue;
    const join = Math.min(row.join, valid);
    await rows.put(member, row.state === "left" ? { ...row, join, leave: valid } : { ...row, join });
  }
}

/** Returns `from`, or an earlier position if the stream has been rolled back past it since `storedAtMs`. */
async function rewind(
  { space, writer, onEvent }: RewindDeps,
  { stream, validate }: PositionValidator,
  from: number,
  storedAtMs: number,
): Promise<number> {
  const to = await validate(from, storedAtMs);
  if (to < from) {
    await recordRollback(writer, space, { stream, from, to });
    onEvent({ type: "rollback", stream, from, to });
  }
  return to;
}
