/** Performs a step in a test workspace as a workflow run does. */
import { runActor } from "../../../shared/identity/rows/runs.ts";
import type { JobOutcome, Step } from "../../../coding/manager/host-api.ts";
import { type TestWorkspace, newJobId } from "./workspace.ts";

export const RUN = "run1";

export async function asStepOfRun(
  operations: TestWorkspace["operations"],
  step: Step,
  jobId = newJobId(),
): Promise<JobOutcome> {
  const outcome = await operations.job({ jobId, owner: "owner", step, mayCreate: true, runActor: runActor(RUN) });
  return outcome ?? asStepOfRun(operations, step, jobId);
}
