/** Changes the rows of schedules. A row counts its schedule's failures, because the runs themselves may be pruned. */
import { z } from "zod";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { type RunEnd, type RunRow, ScheduleRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { Store } from "./store.ts";

const WRITE_ATTEMPTS = 8;

/** A deleted schedule leaves this row, so that other hosts see the change. */
export const DELETED = { v: 1, deleted: true };
export const StoredSchedule = z.union([ScheduleRow, z.object({ deleted: z.literal(true) }).transform(() => undefined)]);

export type Change = (current: ScheduleRow | undefined) => object | undefined;

/** Returns the previous row. */
export function updateSchedule(store: Store, key: string, change: Change): Promise<ScheduleRow | undefined> {
  return retryOnConflict(WRITE_ATTEMPTS, async () => {
    const found = await store.workflow.read(key, StoredSchedule);
    const next = change(found?.value);
    if (next !== undefined) await store.workflow.put(key, next, { ifRevision: found?.revision });
    return found?.value;
  });
}

type Failure = { readonly at: number; readonly code: string | undefined; readonly runId?: string };

export function addFailure({ failures }: ScheduleRow, { at, code, runId }: Failure): ScheduleRow["failures"] {
  return { count: (failures?.count ?? 0) + 1, firstAt: failures?.firstAt ?? at, lastAt: at, code, runId };
}

/**
 * Records a run's end with its schedule, if it has one. It is safe to repeat, because only an end after the last failure
 * counts. Overlapping runs that end together may therefore count as one.
 */
export async function reportToSchedule(store: Store, row: RunRow, end: RunEnd): Promise<void> {
  const { runId, schedule, startedBy } = row;
  const owner = parseDotForm(startedBy)?.owner;
  if (schedule === undefined || owner === undefined) return;
  const wasStopped = end.state === "cancelled" || end.declined === true || end.abandoned === true;
  if (wasStopped || end.continuedAs !== undefined) return;
  await updateSchedule(store, workflowKey.schedule(owner, schedule), (current) => {
    if (current === undefined || end.at <= (current.failures?.lastAt ?? 0)) return undefined;
    if (row.createdAt < (current.replacedAt ?? 0)) return undefined;
    if (end.state === "completed") return current.failures && { ...current, failures: undefined };
    return { ...current, failures: addFailure(current, { at: end.at, code: end.error?.code, runId }) };
  });
}
