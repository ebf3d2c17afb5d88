/** Each state in which a run or a schedule needs a person shows in `cotal doctor`, a notification and a metric. */
import { afterAll, expect, test } from "vitest";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { RunStatus } from "../../shared/workflows/rows/records.ts";
import { startWorkflowSpace } from "../support/workflows/workflow-space.ts";
import { PATIENT, readMetric, watchReports } from "./support/reports.ts";

const FAILING = "cotal_workflow_failing_schedules";
const [EVERY_SECOND, YEARLY] = ["* * * * * *", "0 0 1 7 *"];

const space = await startWorkflowSpace("workflow");
afterAll(space.stop);
const { runs } = space;
const events = "approval.requested,run.paused,run.stuck,run.cleanup_failed,schedule.failing";
const { receiver, doctor, expectReported } = await watchReports(space, "--event", events);
const failures = async () => (await runs.schedules())[0]?.failures?.count ?? 0;

test("a schedule that fails every time, until its program is replaced", async () => {
  const nightly = { schedule: "nightly", name: "n.js", source: 'throw new Error("private words");' };
  await runs.setSchedule({ ...nightly, cron: EVERY_SECOND });
  const event = ["schedule.failing", { schedule: "nightly" }] as const;
  await expectReported({ doctor: "the schedule nightly (n.js) has failed", event, metric: FAILING });
  expect((await space.run("run", "schedule", "list")).out).toMatch(/nightly has failed \d+ times in a row/);

  await runs.setSchedule({ ...nightly, cron: YEARLY });
  await expect.poll(async () => (await runs.list({ schedule: "nightly" })).total - (await failures())).toBe(0);
  expect(receiver.accepted("schedule.failing").map(({ raw }) => raw)).toEqual([expect.not.stringContaining("private")]);

  await runs.setSchedule({ ...nightly, source: "cotal.output(1);", cron: YEARLY });
  await expect.poll(() => readMetric(space, FAILING)).toBe(0);
  expect(await doctor()).not.toContain("nightly");
  await runs.deleteSchedule("nightly");
});

test("a schedule that cannot start its runs, until one completes", async () => {
  const author = runsOf(await space.actor("author", ["run"]));
  await author.setSchedule({ schedule: "denied", source: "cotal.output(1);", cron: EVERY_SECOND });
  await space.actor("author", []);
  const event = ["schedule.failing", { schedule: "denied" }] as const;
  await expectReported({ doctor: "and cannot start a run", event, metric: FAILING });
  await space.actor("author", ["run"]);
  await expect.poll(failures, PATIENT).toBe(0);
  await runs.deleteSchedule("denied");
});

test("a run that waits for an answer, but not one that sleeps", async () => {
  await space.untilState(await space.startRun('await sleep("1h");'), "waiting");
  const runId = await space.startRun('await checkpoint("accept", "Accept?");');
  await expectReported({
    doctor: "a person's answer is needed for 1 run",
    event: ["approval.requested", { runId }],
    metric: "cotal_provisioner_oldest_approval_seconds",
  });
  expect((await space.run("doctor")).code).toBe(0);
  await runs.cancel(runId);
  await expect.poll(doctor).not.toContain("answer");
});

test("a run that is paused, because its journal has lost its end", async () => {
  const runId = await space.startRun('await sleep("1h");');
  await space.untilState(runId, "waiting");
  const { host, close } = await space.openHost();
  const key = `run.workflow.${runId}.status`;
  const { value, revision } = await host.store.records.require(key, RunStatus);
  await host.store.records.put(key, { ...value, journalHigh: value.journalHigh + 1 }, { ifRevision: revision });
  await close();
  await runs.resume(runId);
  await expectReported({
    doctor: "is paused",
    event: ["run.paused", { runId }],
    metric: 'cotal_workflow_open_runs{space="main",state="paused"}',
  });
  await runs.cancel(runId);
});

test("a cancelled run whose clean-up fails", async () => {
  const runId = await space.startRun(
    'cotal.defer(() => { throw new Error("no"); }, { name: "undo" }); await sleep("1h");',
  );
  await space.untilState(runId, "waiting");
  await runs.cancel(runId);
  await expectReported({
    doctor: `1 run ended with a failed clean-up in the last day: ${runId}`,
    event: ["run.cleanup_failed", { runId }],
    metric: "cotal_workflow_runs_with_failed_clean_ups",
  });
});

test("a run that keeps retrying a step", { timeout: 300_000 }, async () => {
  await space.served.drain();
  // By default, the step would fail after half a minute, which can be before doctor has run.
  const runId = await space.startRun(`
    const retry = { attempts: 20, backoff: "250ms" };
    await cotal.call(cotal.input.endpoint, "echo", { text: "" }, { name: "echo", retry });
  `);
  await expectReported({
    doctor: `run ${runId}`,
    event: ["run.stuck", { runId }],
    metric: 'cotal_workflow_open_runs{space="main",state="retrying"}',
  });
  await runs.cancel(runId);
});
