/**
 * Keeps a run from starting a step while its budget is used up. Nothing about this is in the journal, so a program
 * cannot notice it, and a step's time limit starts only once the step does.
 */
import { isInside } from "../../../shared/workflows/language/engine/journal.ts";
import type { EffectKind, EffectRequest } from "../../../shared/workflows/language/types.ts";
import { type BudgetRef, budgetKey } from "../../../shared/workflows/rows/budget.ts";
import { settlementWatch } from "./checkpoint.ts";
import { type EffectContext, type Progress, succeeded, waiting } from "./effect.ts";
import { participantNamed } from "./participant.ts";
import { watchRows } from "../store/store.ts";
import { liftSuspension, trackAdopted } from "../budget/agents.ts";
import { reviewBudget } from "../budget/question.ts";
import { readBudget } from "../budget/store.ts";

const USES_AGENTS: ReadonlySet<EffectKind> = new Set(["spawn", "turn", "ask", "child"]);

/** A clean-up has a time limit, which would pass while a person is asked. */
function isExempt({ host, row }: EffectContext, { kind, key }: EffectRequest): boolean {
  const hasEnded = (host.table.cached(row.runId) ?? row).end !== undefined;
  return hasEnded || kind === "despawn" || (isInside("defer", key) && !USES_AGENTS.has(kind));
}

/** Succeeds once the step may start. */
export async function admitStep(run: EffectContext, ref: BudgetRef, request: EffectRequest): Promise<Progress> {
  const { host } = run;
  const prompted = request.kind === "turn" || request.kind === "ask" ? request.input.agent : undefined;
  const agent = prompted === undefined || participantNamed(run, prompted) ? undefined : prompted;
  const before = agent === undefined ? undefined : (await readBudget(host, ref)).value;
  if (agent !== undefined && before?.agents[agent] === undefined) await trackAdopted(run, agent);
  if (!isExempt(run, request)) {
    const { checkpoint, revision } = await reviewBudget(host, ref);
    // After a denial, the run is being cancelled. The row changes when that is done.
    if (checkpoint?.state === "waiting") return waiting({ watches: [settlementWatch(host, checkpoint)] });
    if (checkpoint) return waiting({ watches: [watchRows(host.store.workflow, budgetKey(ref), revision)] });
  }
  // The monitor does this too and reports failures, but some seconds later, and not for the clean-ups of a cancelled run.
  if (agent !== undefined && before?.asked !== 0) await liftSuspension(run, agent).catch(() => undefined);
  return succeeded(null);
}
