/**
 * Starts and inspects workflow runs.
 *
 * ```ts
 * const runs = runsOf(session);
 * const { runId } = await runs.start({ source: "cotal.output(cotal.input + 1);", input: 1 });
 * console.log((await runs.result(runId)).output);
 * ```
 */
export { readWorkflow } from "./read-workflow.ts";
export { runsOf } from "./runs.ts";
export type { FollowOptions, RunEvent, Runs } from "./types.ts";
export type { Budget, BudgetOption, BudgetStatus } from "../contract/budget.ts";
export type { LanguageOption } from "../contract/language.ts";
export type {
  ListArgs,
  Run,
  RunError,
  RunPage,
  RunState,
  RunStep,
  RunSummary,
  RunUsage,
  Schedule,
  StartArgs,
  StepPage,
} from "../contract/shapes.ts";
