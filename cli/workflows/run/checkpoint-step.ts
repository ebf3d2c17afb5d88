/** Finds the step of a run that has asked for an approval. */
import type { Approval } from "../../../shared/checkpoints/client/approvals.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";

/** Returns the open checkpoint that an approval of the run stands for. `subjectOf` is `StepViews.subject`. */
export function checkpointOf(
  { approval }: Approval,
  steps: readonly RunStep[],
  subjectOf: (input: unknown) => string | undefined,
): RunStep | undefined {
  const name = isObject(approval.details) ? approval.details["step"] : undefined;
  const open = steps
    .filter(({ kind, state }) => kind === "checkpoint" && state === "pending")
    .map((step) => ({ step, subject: subjectOf(step.input) }));
  // Parallel checkpoints can have the same name, but each prompt ends with its own subject.
  const withSubject = open.find(({ subject }) => subject !== undefined && approval.prompt.endsWith(subject));
  return (withSubject ?? open.find(({ step, subject }) => subject === undefined && step.name === name))?.step;
}
