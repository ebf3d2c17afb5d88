/** Finds the step of a run that has asked for an approval. */
import { describeChange } from "../../../coding/contract/change-summary.ts";
import type { Approval } from "../../../shared/checkpoints/client/approvals.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { questionIn } from "../../../coding/contract/question.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";

/** Returns the open checkpoint that an approval of the run stands for. */
export function checkpointOf({ approval }: Approval, steps: readonly RunStep[]): RunStep | undefined {
  const name = isObject(approval.details) ? approval.details["step"] : undefined;
  const open = steps
    .filter(({ kind, state }) => kind === "checkpoint" && state === "pending")
    .map((step) => ({ step, change: questionIn(step.input).change }));
  // Parallel checkpoints can have the same name, but each prompt ends with its own change.
  const aboutChange = open.find(
    ({ change }) => change && approval.prompt.endsWith(describeChange(change).toWellFormed()),
  );
  return (aboutChange ?? open.find(({ step, change }) => change === undefined && step.name === name))?.step;
}
