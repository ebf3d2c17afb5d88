/** deploy/backup and deploy/restore on a deployment that deploy/setup did not make, with an added space. */
import { expect, onTestFinished, test } from "vitest";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { checkout } from "../../support/programs/documented.ts";
import { agentsOf } from "../support/agents.ts";
import { definePersonas, finishWaitingRun, startWaitingRun } from "../support/compose-team.ts";
import { composeProject } from "../support/compose.ts";

test("every space is restored, and the operator resumes a run that was kept paused", { timeout: 900_000 }, async () => {
  const { root, remove } = checkout();
  onTestFinished(remove);
  const project = await composeProject({ root, settings: { COTAL_IMAGE: "cotal:test-team" } });
  const sessions = agentsOf(() => project);
  onTestFinished(() => sessions.closeAll().then(project.down));
  await project.shell("docker compose up -d --build --wait; deploy/desk; deploy/add-space lab");
  await project.json("send", "general", "in the lab", "--space", "lab");
  const owner = await sessions.as("cli");
  await definePersonas(owner, "scripted");
  const runId = await startWaitingRun(owner);
  await sessions.closeAll();

  await project.shell("deploy/backup saved");
  expect(await project.shell("deploy/backup saved 2>&1", 1)).toContain("name a new directory");
  expect(await project.shell("deploy/restore saved 2>&1", 1)).toContain("has volumes");
  await project.compose("down", "--volumes");
  const report = await project.shell("deploy/restore saved --keep-paused", 5);

  expect(report).toContain(`Run ${runId} is paused.`);
  expect(report).toMatch(new RegExp(`cotal run resume ${runId}.*--operator`));
  expect(await project.json("history", "general", "--space", "lab")).toMatchObject([
    { parts: [{ text: "in the lab" }] },
  ]);
  const restored = await sessions.as("cli");
  expect(await runsOf(restored).get(runId)).toMatchObject({ state: "paused" });
  await project.compose("run", "--rm", "--no-deps", "-T", "cli", "run", "resume", runId, "--operator");
  expect(await finishWaitingRun(restored, runId)).toContain("still here");
});
