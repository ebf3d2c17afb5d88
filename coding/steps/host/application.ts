/** What coding tasks add to the workflow host. */
import { questionIn, questionSummary } from "../../contract/question.ts";
import { subjectOf } from "../../contract/run-subject.ts";
import { taskOf } from "../../contract/task.ts";
import { DiffArgs, ExecArgs, LandArgs } from "../../contract/workspace.ts";
import type { WorkflowApplication } from "../../../services/workflow/extension.ts";
import { taskMetrics, withDeclined } from "./task-outcome.ts";

export const CODING: WorkflowApplication = {
  steps: {
    exec: {
      schema: ExecArgs,
      argsOf: ({ timeout, ...input }, run) => ({ ...input, timeoutMs: timeout, run }),
      changes: ["command"],
      isUsualCleanUp: true,
    },
    diff: { schema: DiffArgs, argsOf: (input, run) => ({ ...input, run }) },
    land: { schema: LandArgs, argsOf: (input) => input, changes: [] },
  },
  describeRun: (input) => ({ task: taskOf(input), subject: subjectOf(input) }),
  describeQuestion: (input) => questionSummary(questionIn(input)),
  completeEnd: withDeclined,
  metrics: taskMetrics,
};
