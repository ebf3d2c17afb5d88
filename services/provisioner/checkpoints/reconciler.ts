/**
 * Repairs timers. A checkpoint's status and its schedule (the broker message that fires at its deadline) are separate
 * writes, and a broker crash or a restore can lose a schedule.
 *
 * Each pass schedules the waiting checkpoints that it has not seen before and expires those whose timer is overdue.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { type CheckpointStore, findCheckpoint, isDamaged, settle } from "./store.ts";
import type { TimerHooks } from "./telemetry.ts";
import { arm, disarm } from "./timers.ts";
import type { WaitingEntry, WaitingList } from "./waiting.ts";

/** How late a timer may be before the reconciler stops waiting for it. */
const OVERDUE_MS = 2000;
const CONCURRENCY = 16;

export async function reconcile(context: CheckpointStore, waiting: WaitingList, hooks: TimerHooks): Promise<void> {
  const isOverdue = (deadline: number): boolean => context.now() >= deadline + OVERDUE_MS;
  const repair = async (entry: WaitingEntry): Promise<void> => {
    const stored = await findCheckpoint(context, entry);
    if (stored === undefined) return;
    if (stored.spec.approval !== undefined) entry.askedAt = stored.spec.createdAt;
    if (!isOverdue(stored.status.deadline)) {
      await arm(context, stored);
      entry.armed = true;
    } else if ((await settle(context, stored, { outcome: "expired" })) !== undefined) {
      hooks.onTimer("overdue");
      await disarm(context, stored);
    }
  };
  const entries = await waiting.refresh();
  hooks.onWaiting(entries.length);
  const toRepair = entries
    .filter(({ armed, deadline }) => armed !== true || isOverdue(deadline))
    .toSorted((a, b) => a.deadline - b.deadline);
  await mapConcurrent(toRepair, CONCURRENCY, (entry) =>
    repair(entry).catch((thrown: unknown) => {
      // An outage ends the pass, but one damaged checkpoint must not block the others.
      if (!isDamaged(thrown)) throw thrown;
      hooks.onFault(thrown);
    }),
  );
  const now = context.now();
  const oldest = entries.reduce((earliest, { askedAt = now }) => Math.min(earliest, askedAt), now);
  hooks.onOldestApproval(now - oldest);
}
