/** A deployment of 0.5.0 is upgraded to this version, and goes back through the upgrade's own backup. */
import { expect, onTestFinished, test } from "vitest";
import { FIFTH_RELEASE, extractRelease, hasRelease } from "../../upgrade/release.ts";
import { NOTHING_LOST, compare, readBackIds, startTraffic } from "../../support/messaging/traffic.ts";
import { agentsOf } from "../support/agents.ts";
import { definePersonas, finishWaitingRun, startWaitingRun } from "../support/compose-team.ts";
import { composeProject } from "../support/compose.ts";
import { commitAll, commitThisVersion, git } from "../support/versions.ts";

test("0.5.0 upgrades without a failed send, and goes back", { timeout: 3_000_000, skip: !hasRelease }, async () => {
  const root = await extractRelease(FIFTH_RELEASE);
  const release = commitAll(root);
  const project = await composeProject({ root, settings: { COTAL_IMAGE: "cotal:test-rollback" } });
  const agents = agentsOf(() => project);
  onTestFinished(() => agents.closeAll().then(project.down), 300_000);
  const oldCli = "docker compose run --rm -T --no-deps cli";
  await project.shell(`docker compose up -d --build --wait --scale delivery=2; deploy/desk
    ${oldCli} limits set chat --count none; ${oldCli} limits set delivery --count none; ${oldCli} send notes before`);
  const owner = await agents.as("cli");
  await definePersonas(owner, "scripted");
  const runId = await startWaitingRun(owner);
  const member = await agents.as("member");
  const traffic = await startTraffic([await agents.as("sender")], member, 250);
  const images = async (service: string) => (await project.of(service)).map(({ Image }) => Image);
  const brokerStart = async () => (await project.of("broker")).map(({ State }) => State.StartedAt);
  const [oldImages, started] = [await images("delivery"), await brokerStart()];

  commitThisVersion(root);
  expect(await project.shell("deploy/scale main delivery=3 2>&1", 1)).toContain("run deploy/upgrade first");
  await project.shell("deploy/upgrade");

  const counts = await traffic.settle(() => readBackIds(member));
  expect.soft({ ...compare(counts), failed: counts.failed }).toMatchObject({ ...NOTHING_LOST, failed: [] });
  expect(await brokerStart()).toEqual(started);
  expect((await images("delivery")).filter((image) => !oldImages.includes(image))).toHaveLength(2);
  expect(await finishWaitingRun(owner, runId)).toContain("still here");
  await owner.send("notes", "after");
  await agents.closeAll();
  // A second upgrade changes nothing, so the way back stays.
  expect(await project.shell("deploy/upgrade --no-backup")).not.toContain("Replaced");

  // This repository has the release under another commit.
  const rollback = `deploy/rollback --to ${release}`;
  const warning = await project.shell(rollback, 2);
  expect(warning).toMatch(/everything since then is lost[^]*main would lose at least [1-9]\d* posts.*changes to 1 run/);
  expect(await project.json("history", "notes")).toHaveLength(2);
  expect(await project.shell(`${rollback} --yes`)).toMatch(/previous version runs again[^]*CLI version: 0\.5\.0/);

  expect(git(root, "rev-parse", "HEAD")).toBe(release);
  expect(git(root, "status", "--short")).toBe("");
  expect(await images("delivery")).toEqual(oldImages);
  expect(await project.json("history", "notes")).toMatchObject([{ parts: [{ text: "before" }] }]);
  expect(await finishWaitingRun(await agents.as("cli"), runId)).toContain("still here");
});
