/** The console's procedures for workflow runs and approvals. */
import { z } from "zod";
import { approvalsOf } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import { CheckpointResponse } from "../../../shared/checkpoints/contract/shapes.ts";
import {
  ForkArgs,
  ListArgs,
  RunArgs,
  ShowArgs,
  StartArgs,
  StepsArgs,
} from "../../../shared/workflows/contract/shapes.ts";
import { procedure } from "./procedure.ts";

export const RUNS = {
  runs: procedure(ListArgs, ({ session }, filter) => runsOf(session).list(filter)),
  run: procedure(ShowArgs, ({ session }, { runId, ...options }) => runsOf(session).get(runId, options)),
  steps: procedure(StepsArgs, ({ session }, { runId, ...options }) => runsOf(session).steps(runId, options)),
  /**
   * Steps that changed after `changedAfter`, the `position` of an earlier response. Inputs and results can be large, so
   * the browser reads them separately with `steps`.
   */
  timeline: procedure(
    RunArgs.extend({ changedAfter: z.int().min(0) }),
    async ({ session }, { runId, changedAfter }) => {
      const { steps, position } = await readAllSteps(runsOf(session), runId, { changedAfter });
      return { steps: steps.map((step) => ({ ...step, result: undefined })), position };
    },
  ),
  startRun: procedure(StartArgs, ({ session }, args) => runsOf(session).start(args)),
  cancelRun: procedure(RunArgs, ({ session }, { runId }) => runsOf(session).cancel(runId)),
  resumeRun: procedure(RunArgs, ({ session }, { runId }) => runsOf(session).resume(runId)),
  forkRun: procedure(ForkArgs, ({ session }, { runId, ...args }) => runsOf(session).fork(runId, args)),
  approvals: procedure(z.object({}), ({ session }) => approvalsOf(session).list()),
  answer: procedure(
    CheckpointResponse.extend({ endpoint: z.string(), token: z.string() }),
    ({ session }, { endpoint, token, deny, ...answer }) =>
      approvalsOf(session)[deny === true ? "deny" : "approve"]({ endpoint, token }, answer),
  ),
};
