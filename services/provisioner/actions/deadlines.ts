/**
 * Ends goals whose readiness deadline passes while no instance takes work (§13.6). Otherwise an instance's requests do
 * this, and a caller would wait until one starts.
 */
import { effectsDurable, factFilter, parseDecisionSubject } from "../../../shared/actions/contract/subjects.ts";
import { DecisionFact, EFFECTS_ROUTE } from "../../../shared/actions/contract/facts.ts";
import { isTerminal } from "../../../shared/actions/contract/goal.ts";
import { readStatusRow, writeStatusRow } from "../../../shared/actions/server/facts.ts";
import { durableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import type { Journal } from "../goal-store/context.ts";
import { type AcceptedGoal, forceGoal, forcedOutcome, readinessLeftMs } from "./finish.ts";

/** Decisions read per endpoint and pass, so that a long queue does not delay the rest of the sweep. */
const MAX_READS = 1000;

/** Returns the function that makes one pass over an endpoint's unacknowledged work. */
export function deadlineSweep(journal: Journal): (endpoint: string) => Promise<void> {
  const { store, names, space, contracts } = journal;
  /** Where an endpoint's next pass continues, if the last one did not reach the end. */
  const cursors = new Map<string, number>();
  return async (endpoint) => {
    // A caller whose spawn is `uncertain` asks the manager next, so ending it while the manager is down would not help.
    if (isCoreEndpoint(endpoint)) return;
    if (!contracts.cached(endpoint).some(({ document }) => document.action?.readinessDeadlineMs !== undefined)) return;
    const queue = await durableState(store, names.epf, effectsDurable(endpoint));
    if (queue === undefined || queue.openPulls > 0 || queue.pending + queue.unacked === 0) return;
    const after = Math.max(queue.floorSeq, cursors.get(endpoint) ?? 0);
    cursors.delete(endpoint);
    let reads = 0;
    for await (const entry of entriesAfter(store, {
      stream: names.epf,
      filter: factFilter(space, "dec", { endpoint }),
      after,
    })) {
      const [ref, fact] = [parseDecisionSubject(entry.subject), DecisionFact.safeParse(parseJson(entry.data)).data];
      if (ref && fact?.decision === "accepted" && fact.route === EFFECTS_ROUTE && readinessLeftMs(fact) === 0) {
        const { goalId } = fact.request;
        if (goalId !== undefined) await endOverdue(journal, { ...ref, goalId, fact });
      }
      if ((reads += 1) === MAX_READS) return void cursors.set(endpoint, entry.seq);
    }
  };
}

async function endOverdue(journal: Journal, goal: AcceptedGoal): Promise<void> {
  const found = await readStatusRow(journal, goal);
  if (isTerminal(found.row.state)) return;
  // A result needs a status row first. If another writer creates that, it also sees the deadline.
  const status = found.revision > 0 ? found : await unlessConflict(writeStatusRow(journal, goal, found, {}));
  const outcome = status && (await forcedOutcome(journal, goal, status.row));
  if (status && outcome) await forceGoal(journal, goal, status, outcome);
}
