/**
 * Prunes checkpoints that have ended, with their answers.
 *
 * Invariants
 * 1. The status goes first, so that no reader finds a part of a checkpoint. The spec goes last, so that the next pass
 *    completes an interrupted one.
 * 2. A custom endpoint chooses its own tokens, and may use one again. Its status is therefore replaced by a tombstone.
 *    The built-in endpoints use a token only for as long as its run or request lasts.
 */
import { z } from "zod";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import type { StoredEntry } from "../../../shared/core/broker/storage/leader.ts";
import { removeEntry, removeSubject } from "../../../shared/core/broker/storage/remove.ts";
import { endpointToken, isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import {
  type CheckpointSpec,
  CheckpointStatus,
  PrunedCheckpoint,
  settlementSubject,
} from "../../../shared/checkpoints/rows.ts";
import type { CheckpointStore } from "../checkpoints/store.ts";

/** `entry` is the stored `spec`. Returns whether this call pruned the checkpoint. */
export async function pruneCheckpoint(
  context: CheckpointStore,
  entry: StoredEntry,
  spec: CheckpointSpec,
  cutoff: number,
): Promise<boolean> {
  const { store, names, space } = context;
  const [records, statusKey] = [bucketOf(context, "records"), recordKey("cp", spec, "status")];
  const stored = await records.get(statusKey);
  const status = z.union([CheckpointStatus, PrunedCheckpoint]).safeParse(stored?.value).data;
  if (stored !== undefined && status === undefined) return false;
  const isComplete = stored !== undefined && status !== undefined && "state" in status;
  if (isComplete) {
    if (status.state === "waiting" || status.settledAt > cutoff) return false;
    const tombstone: PrunedCheckpoint = { v: 1, pruned: status.state, settledAt: status.settledAt };
    const position = { subject: records.subject(statusKey), seq: stored.revision };
    if (isCoreEndpoint(spec.endpoint)) await removeEntry(store, records.stream, position);
    else if ((await records.tryPut(statusKey, tombstone, { ifRevision: stored.revision })) === undefined) return false;
  }
  await records.pruneMatching(`answer.${endpointToken(spec.endpoint)}.${spec.token}.*`);
  await removeSubject(store, names.epf, settlementSubject(space, spec));
  await removeEntry(store, records.stream, entry);
  return isComplete;
}
