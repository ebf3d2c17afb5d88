/** Finds checkpoints that are still waiting long after their deadline. */
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { CheckpointStore } from "../checkpoints/store.ts";
import { createWaitingList } from "../checkpoints/waiting.ts";
import { warning } from "./finding.ts";

const MAX_LATE_MS = 60_000;

export async function overdueTimers(context: CheckpointStore): Promise<Finding[]> {
  const waiting = await createWaitingList(context).refresh();
  const overdue = waiting.filter(({ deadline }) => context.now() - deadline > MAX_LATE_MS);
  if (overdue.length === 0) return [];
  const message = `${overdue.length} of ${waiting.length} waiting checkpoints are over a minute past their deadline`;
  return [warning("timers", message, "read the provisioner's log; right after an outage, check again in a minute")];
}
