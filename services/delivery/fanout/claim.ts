/**
 * Starts a fan-out writer by rewriting its group's marker, so that the previous writer's next compare-and-set fails.
 *
 * Invariants
 * 1. The writer's cache (`member-cache.ts`) is refreshed after the claim, so it includes the previous writer's changes.
 * 2. A marker with another group count or an unexpected state cannot be claimed.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { type StoredMarker, matchesGroupCount, readMarker } from "../../../shared/messaging/server/markers.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { MarkerRow } from "../../../shared/messaging/rows.ts";
import { writeMarker } from "./marker.ts";
import { type MemberCache, createMemberCache } from "./member-cache.ts";
import type { GroupWriterOptions } from "./types.ts";
import { rewindMarker, rewindMemberships } from "./rewind.ts";
import { readExpiredMarker } from "./saved-marker.ts";

/** `open` is normal fan-out. A `sealed` writer stops at CHAT sequence `upTo`, so that the group count can change. */
export type WriterMode = { readonly state: "open" | "sealed"; readonly upTo: number };

const POLL_MS = 50;

export type ClaimedGroup = {
  readonly memberCache: MemberCache;
  readonly marker: Awaited<ReturnType<typeof writeMarker>>;
};

/** The marker fields that are constant for one writer: the group count, its instance ID and its mode. */
export function markerIdentity(
  { groups, instanceId }: GroupWriterOptions,
  { state }: WriterMode,
): Pick<MarkerRow, "of" | "by" | "state"> {
  return { of: groups, by: instanceId, ...(state === "open" ? {} : { state }) };
}

export async function claim(
  options: GroupWriterOptions,
  mode: WriterMode,
  stopping: AbortSignal,
): Promise<ClaimedGroup> {
  const { nc, space, group, groups, writer, onEvent } = options;
  const current = await findMarker(options, stopping);
  // If the stream's age limit removed the marker, continue from its saved copy.
  const found = current.row === undefined ? ((await readExpiredMarker(options)) ?? current) : current;
  // The rewind calls move saved sequences back if a stream has lost its newest messages, as after a power cut.
  const stored = found.row && (await rewindMarker(options, found.row, found.timeMs));
  const memberCache = createMemberCache({ nc, space, group, groups, sweptAcl: stored?.acl ?? 0 });
  const row = stored ?? (await initialRow(options, memberCache));
  if (!matchesGroupCount(row, groups) || (row.state ?? "open") !== mode.state) throw groupCountChanged(options);
  const marker = await writeMarker(writer, options, { ...row, ...markerIdentity(options, mode) }, found.seq);
  await memberCache.refresh();
  await rewindMemberships(options, memberCache, row.sequence);
  onEvent({ type: "claimed", position: row.sequence, members: memberCache.memberships.size() });
  return { memberCache, marker };
}

/**
 * Reads the group's marker. Group 0's marker holds the group count in effect (`of`), so any other group that has no
 * marker yet waits for it and checks that count. Regrouping cannot start while a marker is missing, so the count is
 * still correct when the caller creates this one.
 */
async function findMarker(options: GroupWriterOptions, stopping: AbortSignal): Promise<StoredMarker> {
  const { nc, space, group, groups } = options;
  const found = await readMarker(nc, options);
  if (found.row !== undefined || group === 0) return found;
  for (;;) {
    stopping.throwIfAborted();
    const { row } = await readMarker(nc, { space, group: 0 });
    if (row !== undefined && !matchesGroupCount(row, groups)) throw groupCountChanged(options);
    if (row !== undefined) return found;
    await sleep(POLL_MS, undefined, { signal: stopping });
  }
}

function groupCountChanged({ group, groups }: GroupWriterOptions): CotalError {
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot claim group ${group}: the group count is no longer ${groups}`,
    "no action is needed; the service switches to the new group count automatically",
  );
}

/** A new group starts at the end of CHAT. One that lost its marker starts where its earliest member joined. */
async function initialRow(options: GroupWriterOptions, memberCache: MemberCache): Promise<MarkerRow> {
  const { nc, space, groups, instanceId } = options;
  const { lastSeq } = await streamState(nc, spaceNames(space).chat);
  await memberCache.refresh();
  await rewindMemberships(options, memberCache, 0);
  const cursors = [...memberCache.memberships.all()].map(({ row }) => row.join);
  // There are no copies to sweep yet.
  for (const lifecycle of memberCache.toSweep) memberCache.swept(lifecycle);
  const sequence = cursors.reduce((least, join) => Math.min(least, join), lastSeq);
  return { v: 1, sequence, acl: memberCache.aclSeq(), of: groups, by: instanceId };
}
