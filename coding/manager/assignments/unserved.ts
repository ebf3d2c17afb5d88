/** For a run that has no manager yet and gets no offer: finds the managers that it waits for, and names them. */
import { isTransient } from "../../../services/manager/errors.ts";
import type { HostApi } from "../../../services/manager/host-api.ts";
import { isNoExecution } from "../../../services/manager/no-execution.ts";
import type { Gathered } from "../../../services/manager/routing/fleet.ts";
import type { TaskRouting } from "../routing/context.ts";

/** If only managers that run no agents have answered, lists the space's own managers that may be restarting. */
export async function absentManagers(
  { state }: TaskRouting,
  { answers, failures }: Gathered<unknown>,
): Promise<string[]> {
  const refusals = failures.filter(({ error }) => !isTransient(error));
  if (answers.length > 0 || !refusals.every(({ error }) => isNoExecution(error))) return [];
  const remotes = (await state.remotes()).map(({ instanceId }) => instanceId);
  // A space with remote managers may have removed its own. Those that still have agents are among the failures.
  const known = remotes.length === 0 ? await state.managers("with-stopped") : failures.map(({ manager }) => manager);
  return known.filter((id) => !remotes.includes(id) && !refusals.some(({ manager }) => manager === id));
}

/** Only the manager that handles a run's `reserve` knows why it waits, and that may be one that runs no agents. */
export function withUnservedRuns({ unservedRuns }: TaskRouting, operations: HostApi): HostApi {
  return {
    ...operations,
    progress: (args) => {
      const unserved = unservedRuns.get(args.run);
      if (unserved?.owner !== args.owner || args.diffOf !== undefined) return operations.progress(args);
      const named = unserved.managers.length === 0 ? "" : ` (no answer from ${unserved.managers.join(", ")})`;
      const message = `no manager that can take the task is available${named}`;
      return { tests: [], waits: [{ message, next: "start a manager for its repository" }] };
    },
  };
}
