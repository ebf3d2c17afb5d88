/** The broker loses a journal's last record, and the host crashes before it can release the run. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { agentsOf } from "../../exports/source/agents.ts";
import { type TestHostSettings, interceptSteps } from "../support/workflows/workflow-host.ts";
import { type WorkflowSpace, callStep, startWorkflowSpace } from "../support/workflows/workflow-space.ts";

let space: WorkflowSpace;

beforeAll(async () => {
  space = await startWorkflowSpace("manager");
});
afterAll(() => space.stop());

/** The step's pending record is acknowledged but not stored. The driver then fails in place of storing the result, once. */
async function openHostThatLoses(step: string, settings: TestHostSettings = {}): Promise<void> {
  let hasCrashed = false;
  const intercept = async (append: () => Promise<number>, record: string): Promise<number> => {
    const { name, state } = JSON.parse(record).entry;
    if (hasCrashed || name !== step) return append();
    // Any sequence but 0 will do, because the next append does not reach the broker either.
    if (state === "pending") return 1;
    hasCrashed = true;
    throw new Error("crashed");
  };
  const opened = await space.openHost({
    ...settings,
    // A release would store the journal's length.
    unloadMs: 600_000,
    wrapJournal: (writer) => interceptSteps(writer, intercept),
  });
  onTestFinished(opened.close);
}

async function expectPausedAsDamaged(runId: string): Promise<void> {
  await space.untilState(runId, "paused");
  expect(JSON.stringify(await space.runs.get(runId))).toContain("the run's journal is damaged");
}

test("F1.01 a run that lost the record of an ask inside once is paused", async () => {
  await openHostThatLoses("pay");
  const runId = await space.startRun(`
    const clerk = await spawn("coder");
    await once(() => ask(clerk, { name: "pay", schema: { n: "number" } }), { name: "payment" });`);
  await expectPausedAsDamaged(runId);
  expect((await agentsOf(space.session).list({ run: runId })).agents).toMatchObject([{ turns: 1 }]);
});

test("F1.01 in strict mode, a run that lost the record of any step is paused, and other runs complete", async () => {
  await openHostThatLoses("write", { isStrict: true });
  await expectPausedAsDamaged(await space.startRun(`await ${callStep("write", "strict")};`));
  expect(space.callsWith("strict")).toHaveLength(1);
  expect(await space.finish(`await ${callStep("write", "intact")};`)).toMatchObject({ state: "completed" });
});

test("F1.01 by default, the loss of an ordinary step's record is not noticed", async () => {
  await openHostThatLoses("echo");
  expect(await space.finish(`await ${callStep("echo", "default")};`)).toMatchObject({ state: "completed" });
  expect(space.callsWith("default")).toHaveLength(2);
});
