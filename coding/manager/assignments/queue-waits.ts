/** Says that a run is in this manager's queue, if it is. */
import type { HostArgs } from "../../../services/manager/host-api.ts";
import type { HostedAgents } from "../../../services/manager/host/agents.ts";
import type { Problem } from "../forge/remotes.ts";

export function queueWaits({ slots, all }: HostedAgents, { owner, run }: HostArgs<"progress">): Problem[] {
  const requests = slots.queued().filter((each) => each.run === run && each.owner === owner);
  const waking = all().filter(
    ({ record, queuedSince }) => queuedSince !== undefined && record.goal.args.run === run && record.owner === owner,
  );
  const messages = [
    ...requests.map((each) =>
      "name" in each
        ? `every manager that can start ${each.name} is full, so it is queued`
        : "every manager that can take the task is full, so it is queued",
    ),
    ...waking.map(({ record }) => `${record.name} is on standby, and needs a free slot on its manager`),
  ];
  const next =
    "let other tasks finish and answer their questions, raise COTAL_MANAGER_CAPACITY, or start another manager";
  return messages.map((message) => ({ message, next }));
}
