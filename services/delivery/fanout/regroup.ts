/**
 * Changes the number of member groups to match the space's setting.
 *
 * Members move between groups, so all groups must first reach the same post, or a member would miss or repeat some. The
 * old markers are set to `sealed`, which stops normal fan-out. Each old group is then aligned: it copies posts until it
 * has caught up with the furthest group. Finally, one atomic batch writes the new markers at that sequence.
 *
 * Invariants
 * 1. Every step is a compare-and-set based on stored state, so it is safe after a crash and in concurrent processes.
 * 2. Sealing stops the group's fan-out writer: its atomic batch of copies aborts, and it cannot claim the marker again.
 * 3. The final batch also sets the markers of removed groups to `retired`, so that nothing more is written for them.
 * 4. A join whose backfill has started is finished by its old group, to avoid duplicates. Other joins are finished by
 *    the new group.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { publishBatch } from "../../../shared/core/broker/storage/batch.ts";
import {
  type StoredMarker,
  isRegroupDue,
  currentMarkers,
  readMarker,
} from "../../../shared/messaging/server/markers.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { MarkerRow } from "../../../shared/messaging/rows.ts";
import type { WakeSignal } from "./wake-signal.ts";
import { type Marker, markerMessage, writeMarker } from "./marker.ts";
import { createRequests } from "./requests.ts";
import type { FanoutEvent } from "./types.ts";
import { alignGroup } from "./writer.ts";
import { rewindMarker } from "./rewind.ts";

export type RegroupOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly instanceId: string;
  /** Reads the configured group count. */
  readonly wanted: () => Promise<number>;
  readonly writer: Writer;
  readonly wakeSignal: WakeSignal;
  readonly onEvent: (group: number, event: FanoutEvent) => void;
};

/** Returns the new count, or `undefined` if nothing changed. Throws `conflict` if another process won. */
export async function regroup(options: RegroupOptions, stopping: AbortSignal): Promise<number | undefined> {
  const { nc, space, wanted } = options;
  const found = await currentMarkers(nc, space, wanted);
  if (!isRegroupDue(found, await wanted())) return undefined;
  const sealed = await seal(options, found);
  await alignGroups(options, sealed, stopping);
  stopping.throwIfAborted();
  return replaceMarkers(options, found.length);
}

/** Seals group 0 first, because every process watches it. */
async function seal(
  { nc, space, instanceId, writer, onEvent }: RegroupOptions,
  found: readonly StoredMarker[],
): Promise<readonly Marker[]> {
  const sealed: Marker[] = [];
  for (const [group, { row, seq, timeMs }] of found.entries()) {
    if (row === undefined) continue;
    // Moves the marker back if a stream has lost its newest messages. Otherwise returns the same `row` object.
    const rewound = await rewindMarker({ nc, space, writer, onEvent: (event) => onEvent(group, event) }, row, timeMs);
    const next: MarkerRow = { ...rewound, state: "sealed", by: instanceId };
    sealed.push(
      row.state === "sealed" && rewound === row ? { row, seq } : await writeMarker(writer, { space, group }, next, seq),
    );
  }
  return sealed;
}

async function alignGroups(options: RegroupOptions, sealed: readonly Marker[], stopping: AbortSignal): Promise<void> {
  const { nc, space, instanceId, writer, wakeSignal, onEvent } = options;
  const end = furthestSequence(sealed);
  for (const [group, marker] of sealed.entries()) {
    if (isAligned(marker, end)) continue;
    const requests = createRequests(wakeSignal.wake);
    const location = { nc, space, group, groups: sealed.length, instanceId };
    await alignGroup(
      { ...location, writer, wakeSignal, requests, onEvent: (event) => onEvent(group, event) },
      end,
      stopping,
    );
  }
}

/** Rereads the markers and, if all are sealed and aligned, replaces them. */
async function replaceMarkers(options: RegroupOptions, oldCount: number): Promise<number | undefined> {
  const { nc, space, instanceId, wanted, writer } = options;
  const found = existing(await currentMarkers(nc, space, wanted));
  const sequence = furthestSequence(found);
  const isReady = found.every((marker) => marker.row.state === "sealed" && isAligned(marker, sequence));
  if (found.length !== oldCount || !isReady) return undefined;
  const newCount = await wanted();
  // `acl` is the last read list revision that a group has enforced. Use the lowest, so that no change is skipped.
  const acl = Math.min(...found.map(({ row }) => row.acl));
  const before: Pick<StoredMarker, "row" | "seq">[] = [...found];
  for (let group = oldCount; group < newCount; group += 1) before.push(await readMarker(nc, { space, group }));
  const messages = before.map(({ row, seq }, group) => {
    const next: MarkerRow =
      group < newCount || row === undefined
        ? { v: 1, sequence, acl, of: newCount, by: instanceId }
        : { ...row, state: "retired", by: instanceId };
    return markerMessage({ space, group }, next, seq);
  });
  await writer.effect(() => publishBatch(nc, spaceNames(space).dlv, messages));
  return newCount;
}

/** The highest sequence that any group has copied, even partly. */
const furthestSequence = (markers: readonly Marker[]): number =>
  Math.max(...markers.map(({ row }) => row.part?.sequence ?? row.sequence));

/** Whether the group is exactly at `end`, with no partly copied post or backfill in progress. */
function isAligned({ row }: Marker, end: number): boolean {
  return row.sequence === end && row.part === undefined && row.joins === undefined;
}

const existing = (found: readonly StoredMarker[]): Marker[] =>
  found.flatMap(({ row, seq }) => (row === undefined ? [] : [{ row, seq }]));
