/** Workflow steps that use the manager's workspace, on a real space with a real repository. */
import { existsSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Runs, runsOf } from "../../../shared/client/runs/index.ts";
import { type ManagedSpace, startManagedSpace } from "../../support/managed-space.ts";
import { createRepository } from "../../support/repository.ts";
import { approveWhenAsked } from "../../support/workflow-samples.ts";

const POLL = { timeout: 60_000, interval: 100 };

let space: ManagedSpace;
let runs: Runs;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  runs = runsOf(space.session);
  createRepository(space.workspace);
}, 120_000);

afterAll(() => space.stop(), 60_000);

const untilAsked = (runId: string) =>
  expect.poll(async () => (await runs.steps(runId)).steps.at(-1), POLL).toMatchObject({ kind: "checkpoint" });

test("a run's agents share a worktree, which stays when one of them is despawned", { timeout: 120_000 }, async () => {
  const { runId } = await runs.start({
    source: `
      const coder = await spawn("helper", { worktree: "shared" });
      const reviewer = await spawn("helper", { worktree: "shared" });
      await turn(coder, { name: "code" });
      await cotal.despawn(coder);
      await cotal.despawn(coder);
      await checkpoint("pause", "Continue?");
      const review = await turn(reviewer, { name: "review" });
      try { await turn(coder, { name: "late" }); } catch (error) { cotal.output([review.status, error.code]); }`,
  });
  await untilAsked(runId);
  const { agents } = await space.agents.list({ run: runId, ended: true });
  expect(agents.map(({ state }) => state)).toEqual(["stopped", "idle"]);
  expect(agents[0]?.worktree).toEqual(agents[1]?.worktree);
  expect(existsSync(agents[1]?.worktree?.path ?? "")).toBe(true);
  await approveWhenAsked(space, runId);
  expect(await runs.result(runId)).toMatchObject({ output: ["done", "L4002"] });
});
