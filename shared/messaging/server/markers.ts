/**
 * Reads fan-out's progress. A space's members are split into groups, and each group has a marker: a message in the
 * delivery (`dlv`) stream that records how far posts have been copied to that group, and how many groups there are.
 *
 * Invariants
 * 1. Group 0's marker gives the number of groups in use. That group always exists, and a change of number rewrites all
 *    markers in one batch. The space setting is only the number that the operator wants.
 * 2. A new space has no markers, so the setting applies. The other groups wait for group 0 to write its marker first.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../core/contract/errors.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import { MarkerRow } from "../rows.ts";
import { parseJson } from "../../core/contract/json.ts";
import { leaderLast } from "../../core/broker/storage/reads.ts";

export type MarkerLocation = { readonly space: string; readonly group: number };

/** `seq` is 0 if the marker does not exist yet. */
export type StoredMarker = { readonly row: MarkerRow | undefined; readonly seq: number; readonly timeMs: number };

/** Reads the configured group count. Called only if there are no markers. */
export type GroupCountSetting = () => Promise<number>;

/** Reads a group's marker from the stream leader. */
export async function readMarker(nc: NatsConnection, { space, group }: MarkerLocation): Promise<StoredMarker> {
  const { dlv } = spaceNames(space);
  const entry = await leaderLast(nc, dlv, spaceSubjects(space).dlvMarker(group));
  if (entry === undefined) return { row: undefined, seq: 0, timeMs: 0 };
  const row = MarkerRow.safeParse(parseJson(entry.data)).data;
  if (row !== undefined) return { row, seq: entry.seq, timeMs: entry.timeMs };
  throw new CotalError(ErrorCode.FailedPrecondition, `the marker of group ${group} cannot be parsed`, {
    outcome: Outcome.NotExecuted,
    next: "a newer version may have written it: run that version",
  });
}

export async function currentGroupCount(
  nc: NatsConnection,
  space: string,
  setting: GroupCountSetting,
): Promise<number> {
  const { row } = await readMarker(nc, { space, group: 0 });
  return row === undefined ? setting() : row.of;
}

/** The count changes in one atomic batch, so a retry normally sees a consistent set. */
const MAX_ATTEMPTS = 8;

/** Reads the markers of all current groups, in order. Throws `unavailable` if they keep disagreeing on the count. */
export async function currentMarkers(
  nc: NatsConnection,
  space: string,
  setting: GroupCountSetting,
): Promise<readonly StoredMarker[]> {
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
    const groups = await currentGroupCount(nc, space, setting);
    const markers = await Promise.all(Array.from({ length: groups }, (_, group) => readMarker(nc, { space, group })));
    if (markers.every(({ row }) => row === undefined || matchesGroupCount(row, groups))) return markers;
  }
  throw notExecuted(ErrorCode.Unavailable, "the number of member groups is being changed", "try again in a moment");
}

/**
 * Whether the marker is valid for this number of groups. `of` is the group count that it was written under, and
 * `retired` means that its group no longer exists.
 */
export function matchesGroupCount({ of, state }: MarkerRow, groups: number): boolean {
  return of === groups && state !== "retired";
}

/** Whether regrouping is finished: the count is as desired, and no group is still paused (`sealed`) for the change. */
export function isRegroupFinished(markers: readonly StoredMarker[], desiredCount: number): boolean {
  return markers.length === desiredCount && markers.every(({ row }) => row?.state === undefined);
}

/**
 * Whether a change to `desiredCount` groups needs to be started or finished. False while any group lacks a marker,
 * because its fan-out writer may be about to write one with the current count.
 */
export function isRegroupDue(markers: readonly StoredMarker[], desiredCount: number): boolean {
  if (markers.some(({ row }) => row === undefined)) return false;
  return !isRegroupFinished(markers, desiredCount);
}
