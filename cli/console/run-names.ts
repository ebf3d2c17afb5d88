/** Finds the workflow of each run that has sent a request. A run sends as an actor whose name is a digest. */
import { LRUCache } from "lru-cache";
import { mapConcurrent } from "../../shared/core/async/map-concurrent.ts";
import { parseDotForm } from "../../shared/core/contract/principals.ts";
import { type Call, callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { isRunActor } from "../../shared/identity/rows/runs.ts";
import { WORKFLOW_CLUSTER } from "../../shared/workflows/contract/commands.ts";
import type { SendingRun } from "./operator-messages.ts";

const MAX_RUNS = 1000;
const CONCURRENCY = 8;
const SEARCH_MS = 3000;

/** Returns the runs by their address. One that is pruned, or cannot be read in time, keeps its actor's name. */
export type RunFinder = (senders: readonly string[]) => Promise<Record<string, SendingRun>>;

export function createRunFinder(call: Call): RunFinder {
  const known = new LRUCache<string, SendingRun>({ max: MAX_RUNS });
  return async (senders) => {
    const stopAt = performance.now() + SEARCH_MS;
    const found: Record<string, SendingRun> = {};
    await mapConcurrent([...new Set(senders)], CONCURRENCY, async (sender) => {
      const actor = parseDotForm(sender)?.actor ?? "";
      if (!isRunActor(actor)) return;
      const run = known.get(sender) ?? (performance.now() < stopAt ? await readRun(call, actor) : undefined);
      if (run === undefined) return;
      known.set(sender, run);
      found[sender] = run;
    });
    return found;
  };
}

const readRun = (call: Call, actor: string): Promise<SendingRun | undefined> =>
  callBuiltin(call, WORKFLOW_CLUSTER, "run-outline", { actor }, { deadlineMs: SEARCH_MS }).then(
    ({ run: { runId, name } }) => ({ runId, name }),
    () => undefined,
  );
