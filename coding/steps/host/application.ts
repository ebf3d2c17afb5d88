/** What coding tasks add to the workflow host. Every host loads this file, so it imports the rest on demand. */
import { PLAN_WORKFLOW } from "../../contract/plan.ts";
import { subjectOf } from "../../contract/run-subject.ts";
import { isTaskRun, taskOf } from "../../contract/task.ts";
import { DiffArgs, ExecArgs, LandArgs } from "../../contract/workspace.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { WorkflowApplication } from "../../../services/workflow/extension.ts";
import { taskMetrics } from "./task-metrics.ts";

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
  describeQuestion: async (input) => {
    if (!isObject(input) || (input["change"] === undefined && input["review"] === undefined)) return "";
    const { questionIn, questionSummary } = await import("../../contract/question.ts");
    return questionSummary(questionIn(input));
  },
  completeEnd: async (row, end, entries) => {
    if (!isTaskRun(row) && row.name !== PLAN_WORKFLOW) return end;
    const { withDeclined } = await import("./task-outcome.ts");
    return withDeclined(row, end, entries);
  },
  metrics: taskMetrics,
};
