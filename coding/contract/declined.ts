/** Tells a task or a plan that the user declined or stopped from one that failed. The run has the state `failed` in both cases. */
import { PLAN_WORKFLOW } from "./plan.ts";
import { answerOf } from "../../shared/workflows/contract/answers.ts";
import type { RunStep, RunSummary } from "../../shared/workflows/contract/shapes.ts";
import { isTaskRun } from "./task.ts";
import { isObject } from "../../shared/core/contract/json.ts";

/** The code of a failed `assert`, with which the workflows end. */
const ASSERTION = "L4012";

export type StepOutline = Pick<RunStep, "kind" | "name" | "result">;

/** Whether the run's steps need to be read for `wasDeclined`. */
export const mayBeDeclined = (run: RunSummary): boolean =>
  (isTaskRun(run) || run.name === PLAN_WORKFLOW) && run.state === "failed" && run.error?.code === ASSERTION;

/** Whether the run's last question was denied without a note, and no work followed. */
export function wasDeclined(run: RunSummary, steps: readonly StepOutline[]): boolean {
  const last = steps.findLast(
    ({ kind, name }) => ["checkpoint", "turn", "ask", "land", "child"].includes(kind) || name === "feedback",
  );
  if (!mayBeDeclined(run) || last === undefined || answerOf(last)?.verdict !== "denied") return false;
  const note = isObject(last.result) ? last.result["note"] : undefined;
  return typeof note !== "string" || note.trim() === "";
}
