/** Counts what a turn has used: for the agent's status and limits, and for the workflow or the request that it serves. */
import { type Usage, totalUsage, unreportedCost } from "../../../../shared/agents/contract/usage.ts";
import type { RunnerContext } from "../context.ts";
import type { Driver, PromptResult } from "../drivers/driver.ts";
import { countTurn } from "./limits.ts";
import type { Request, Store, TrackedRequest } from "../store.ts";
import type { WorkflowTurns } from "../work/open-workflow-turns.ts";

type Context = RunnerContext & { readonly store: Store; readonly workflows: WorkflowTurns };
type Work = { readonly workKey: string; readonly request: Request | undefined };

/** Call before the prompt. Returns the function to call after it, whose `how` tells the transcript how the turn ended. */
export function startCounting(
  context: Context,
  driver: Driver,
  work: Work,
): (how: string, result: PromptResult) => void {
  const { status, store, transcript, workflows } = context;
  const spent = (): number => driver.spent?.() ?? status.get().cost?.amount ?? 0;
  const costBefore = spent();
  return (how, result) => {
    const { turns, tokens: total, cost: totalCost } = status.get();
    const { tokens } = result;
    const amount = spent() - costBefore;
    const cost = totalCost && amount > 0 ? { ...totalCost, amount } : undefined;
    // A provider outage with no reported usage does not count against the agent's limits.
    if (result.ended === "normally" || result.outage === undefined || (tokens ?? cost) !== undefined) {
      countTurn(store.state, tokens ?? 0, Date.now());
      workflows.count(work.workKey, { tokens, cost });
      if (work.request?.tracked !== undefined) addToRequest(context, work.request.tracked, { tokens, cost });
    }
    if (result.ended === "normally" && totalCost && cost === undefined && (store.state.switches ?? 0) > 0) {
      status.warn("cost", "its cost leaves out turns for which its present program reported none");
    }
    transcript.add("turn", `Turn ${turns + 1} ${how}`, { tokens });
    status.save({ turns: turns + 1, tokens: tokens === undefined ? total : (total ?? 0) + tokens });
  };
}

function addToRequest({ command }: Context, tracked: TrackedRequest, reported: Usage): void {
  const costWithoutModel = unreportedCost(command.preset);
  const usage = costWithoutModel === undefined ? reported : { tokens: 0, cost: costWithoutModel };
  tracked.usage = totalUsage(tracked.usage === undefined ? [usage] : [tracked.usage, usage]);
}
