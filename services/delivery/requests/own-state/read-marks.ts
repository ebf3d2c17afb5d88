/** Stores an actor's read marks in one row. */
import { bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import { retryOnConflict } from "../../../../shared/core/broker/errors.ts";
import { encodeJson } from "../../../../shared/core/contract/json.ts";
import type { Principal } from "../../../../shared/core/contract/principals.ts";
import { MAX_READ_MARKS_BYTES, type ReadMark } from "../../../../shared/requests/contract/own-state.ts";
import { mergeMarks } from "../../../../shared/requests/read-marks.ts";
import { READ_MARKS_TTL_SECONDS, ReadMarksRow, type Sender, readMarksKey } from "../../../../shared/requests/rows.ts";
import { MAX_WRITE_ATTEMPTS, type RequestContext } from "../context.ts";

/** Returns all of the actor's marks. */
export function addReadMarks(context: RequestContext, sender: Sender, added: readonly ReadMark[]): Promise<ReadMark[]> {
  const [records, key] = [bucketOf(context, "records"), readMarksKey(sender)];
  return retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
    const stored = await records.read(key, ReadMarksRow);
    const own = stored?.value.sender.uid === sender.uid ? stored.value.marks : [];
    if (added.length === 0) return own;
    const marks = withinLimit(mergeMarks(own, added).filter(({ expiresAt = Infinity }) => expiresAt > Date.now()));
    const row: ReadMarksRow = { v: 1, sender, marks };
    await records.put(key, row, { ifRevision: stored?.revision, ttlSeconds: READ_MARKS_TTL_SECONDS });
    return marks;
  });
}

/** Drops the marks that have been unchanged for longest. Their messages count as unread again. */
function withinLimit(marks: readonly ReadMark[]): ReadMark[] {
  let bytes = 0;
  const lastDropped = marks.findLastIndex((mark) => {
    bytes += encodeJson(mark).length + 1;
    return bytes > MAX_READ_MARKS_BYTES;
  });
  return marks.slice(lastDropped + 1);
}

export function eraseReadMarks(context: RequestContext, actor: Principal): Promise<void> {
  const [records, key] = [bucketOf(context, "records"), readMarksKey(actor)];
  return retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
    const stored = await records.read(key, ReadMarksRow);
    if (stored === undefined) return;
    const row: ReadMarksRow = { ...stored.value, marks: [] };
    await records.put(key, row, { ifRevision: stored.revision, ttlSeconds: READ_MARKS_TTL_SECONDS });
  });
}
