/**
 * Writes a member group's marker: a message, in the same stream as the copies, that records how far fan-out has got.
 *
 * Invariants
 * 1. A new fan-out writer first rewrites the marker by compare-and-set. Any batch of an earlier writer then aborts.
 * 2. The marker has `Nats-TTL: never`, so the stream's age limit cannot remove it while the broker runs. For
 *    restarts, see `saved-marker.ts`.
 */
import type { BatchMessage } from "../../../shared/core/broker/storage/batch.ts";
import type { MarkerLocation } from "../../../shared/messaging/server/markers.ts";
import { type Writer, putMessage } from "../../../shared/core/broker/storage/write.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { MarkerRow } from "../../../shared/messaging/rows.ts";

export type Marker = { readonly row: MarkerRow; readonly seq: number };

const NEVER_EXPIRES = { [Header.Ttl]: "never" } as const;

/** Writes the marker on its own. `expectedSeq` is the current marker's stream sequence, or 0 if there is none. */
export async function writeMarker(
  writer: Writer,
  { space, group }: MarkerLocation,
  row: MarkerRow,
  expectedSeq: number,
): Promise<Marker> {
  const { dlv: copyStream } = spaceNames(space);
  const subject = spaceSubjects(space).dlvMarker(group);
  const seq = await putMessage(writer, copyStream, subject, encodeJson(row), expectedSeq, { headers: NEVER_EXPIRES });
  return { row, seq };
}

/** The marker as a message of an atomic batch of copies. The batch aborts unless the marker is at `expectedSeq`. */
export function markerMessage({ space, group }: MarkerLocation, row: MarkerRow, expectedSeq: number): BatchMessage {
  return {
    subject: spaceSubjects(space).dlvMarker(group),
    data: encodeJson(row),
    headers: NEVER_EXPIRES,
    expectedSeq,
  };
}
