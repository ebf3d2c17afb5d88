/** Counts what a turn has used: for the agent's status and limits, and for the workflow or the request that it serves. */
import { questionsIn } from "../answers/questions.ts";
import type { Driver, PromptResult } from "../drivers/driver.ts";
import type { ToolUse, Work } from "../work/work.ts";
import type { TurnContext } from "./context.ts";
import { type Ending, isInputsError } from "./failure-policy.ts";
import { countTokens, countTurn, isCounted } from "./limits.ts";

/** Call before the prompt. Returns the function to call after it, which also tells the transcript how the turn ended. */
export function startCounting(
  { dir, status, store, transcript, launch }: TurnContext,
  driver: Driver,
  { work, tools }: { readonly work: Work; readonly tools: ToolUse },
): (ending: Ending, result: PromptResult, isBlamed: boolean) => void {
  const spent = (): number => driver.spent?.() ?? status.get().cost?.amount ?? 0;
  const costBefore = spent();
  return (ending, result, isBlamed) => {
    const { turns, tokens: total, cost: totalCost } = status.get();
    const { tokens } = result;
    const amount = spent() - costBefore;
    const cost = totalCost && amount > 0 ? { ...totalCost, amount } : undefined;
    // A provider outage with no reported usage does not count against the agent's limits.
    const isOutage = result.ended === "with-error" && result.outage !== undefined && !isInputsError(result, isBlamed);
    if (!isOutage || (tokens ?? cost) !== undefined) {
      // The agents of a shared process count their turns apart.
      const purpose = work.purpose === undefined ? undefined : `${dir} ${work.purpose}`;
      const count = isCounted(launch.persona, purpose) ? countTurn : countTokens;
      count(store.state, tokens ?? 0, Date.now());
      work.count?.(result.total ?? { tokens, cost }, result.total !== undefined);
    }
    if (result.ended === "normally" && totalCost && cost === undefined && (store.state.switches ?? 0) > 0) {
      status.warn("cost", "its cost leaves out turns for which its present program reported none");
    }
    transcript.add("turn", `Turn ${turns + 1} ${describe(ending, tools)}`, { tokens });
    status.saveSoon({ turns: turns + 1, tokens: tokens === undefined ? total : (total ?? 0) + tokens });
  };
}

function describe(ending: Ending, { outcome }: ToolUse): string {
  if (ending.kind === "failed") return `failed: ${ending.error.message}`;
  if (ending.kind !== "finished") return `was ${ending.kind}`;
  if (questionsIn(outcome).length > 0) return "ended with a question";
  return ending.end.stoppedEarly === undefined ? "ended" : `stopped early: ${ending.end.stoppedEarly}`;
}
