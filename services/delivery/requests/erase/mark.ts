/**
 * Tells open consoles that their copies may be out of date.
 *
 * The mark follows what it announces. An erasure is finished only after a pass that has removed nothing, so its last mark also
 * follows what the managers and the workflow host have removed, and anything that a crash has left unannounced.
 */
import { bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import { ERASURE_MARK_KEY } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";

export async function markErasure(context: RequestContext): Promise<void> {
  const records = bucketOf(context, "records");
  const stored = await records.get(ERASURE_MARK_KEY);
  // After a conflict, another process has changed the mark since that read, which has the same effect.
  await records.tryPut(ERASURE_MARK_KEY, {}, { ifRevision: stored?.revision ?? 0 });
}
