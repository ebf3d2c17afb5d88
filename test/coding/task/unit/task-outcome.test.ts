/** How the workflow host counts the end of a task. */
import { expect, test } from "vitest";
import { withDeclined } from "../../../../coding/steps/host/task-outcome.ts";
import { workflowTelemetry } from "../../../../services/workflow/telemetry.ts";
import { createLog } from "../../../../shared/daemon/process/log.ts";
import { createMetrics } from "../../../../shared/daemon/process/metrics.ts";
import { readWorkflow } from "../../../../shared/workflows/client/read-workflow.ts";
import { compile } from "../../../../shared/application/language.ts";
import { dryRun, parseScript } from "../../../../shared/workflows/language/index.ts";
import { reportEnd } from "../../../../services/workflow/runs/report-end.ts";

const TASK = compile(readWorkflow("coding/workflows/templates/do.js").source);
const row = { runId: "r", name: "do.js", createdAt: 0, subject: { repository: "acme/shop" } };
const LABELS = 'space="main",repository="acme/shop"';
const usage = { coder: { tokens: 7, cost: { amount: 0.5, currency: "USD" } }, reviewer: { tokens: 3 } };

/** Simulates a task, and returns the metrics afterwards. */
async function metricsAfter(input: object, script: object): Promise<() => Promise<string>> {
  const options = { input: { task: "Fix it", ...input }, script: parseScript(script), defaults: true };
  const { result, steps } = await dryRun(TASK, options);
  const entries = steps.map(({ entry }) => entry);
  const metrics = createMetrics({ daemon: "workflow", processMetrics: false });
  const telemetry = workflowTelemetry({ metrics, log: createLog({ service: "test", level: "silent" }) })("main");
  const store = { workflow: { read: async () => ({ value: { entries: usage } }) } };
  const end = withDeclined(row, { state: result.state, at: 90_000, error: result.error }, entries);
  telemetry.tasks.loaded(row);
  reportEnd({ telemetry, store }, row, end, { output: result.output, entries });
  telemetry.tasks.loaded(row);
  return metrics.text;
}

test.each([
  ["landed", {}, {}],
  ["completed", { pr: true }, { land: { result: { landed: false, reason: "pull-request" } } }],
  ["declined", {}, { accept: { result: { approved: false } } }],
  ["closed", { pr: true, follow: true }, { feedback: { result: { state: "closed", items: [] } } }],
  ["failed", {}, { code: { error: "the agent is down" } }],
])("a task counts as %s", async (outcome, input, script) => {
  const text = await (await metricsAfter(input, script))();
  expect(text.match(/^cotal_workflow_tasks_total.* 1$/gm)).toEqual([
    `cotal_workflow_tasks_total{${LABELS},result="${outcome}"} 1`,
  ]);
});

test("a landed task adds its time, rounds, tokens and known cost", async () => {
  const text = await metricsAfter({}, {});
  await expect.poll(text).toContain(`task_cost_dollars_total{${LABELS}} 0.5`);
  for (const line of ["landing_seconds_sum{} 90", "rounds_sum{} 1", "tokens_total{} 10"])
    expect(await text()).toContain(`cotal_workflow_task_${line.replace("{}", `{${LABELS}}`)}\n`);
});
