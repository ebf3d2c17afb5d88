/** A deployment of 0.6.0 upgrades, goes back and upgrades again. Its first upgrade is killed. */
import { expect, test } from "vitest";
import { agentsOf } from "../../../shared/sdk/agents/agents.ts";
import { SIXTH_RELEASE, hasRelease } from "../../compat/release.ts";
import { blockWith } from "../../support/programs/documented.ts";
import { POLL, doctor } from "../support/compose-team.ts";
import { CLI, ONLY_THE_AGENT, deployRelease } from "../support/round-trip.ts";
import { commitThisVersion, git, killWhen } from "../support/versions.ts";

test("nothing from any stage is lost", { timeout: 3_600_000, skip: !hasRelease }, async () => {
  const { root, project, owner, images, expectTurnSurvives, expectNothingLost } = await deployRelease(SIXTH_RELEASE);
  const oldImages = await images();
  const upgrade = blockWith("operate/upgrade.md", "deploy/upgrade");
  const newCommit = commitThisVersion(root);

  await expectTurnSurvives("first", async () => {
    const hasSubstitute = `docker ps --quiet --filter label=cotal-substitute=${project.name} | grep -q .`;
    await project.shell(killWhen("deploy/upgrade", hasSubstitute));
    expect.soft(await doctor(project)).toContain("deploy/upgrade has not finished");
    expect.soft(await project.shell(upgrade)).toMatch(ONLY_THE_AGENT);
  });
  const newImages = await images();
  const a2a = `/${project.name}-a2a-1`;
  expect.soft(Object.keys(newImages).toSorted()).toEqual([...Object.keys(oldImages), a2a].toSorted());
  expect(newImages).not.toMatchObject(oldImages);

  await agentsOf(owner).definePersona("newer", "---\nagent: scripted\nconversations: per-thread\n---\nHello.\n");
  await project.shell(`${CLI} agent publish support --role triage --caller shop`);
  const refusal = await project.shell("deploy/rollback --yes", 1);
  expect.soft(refusal).toContain("support is published");
  expect.soft(refusal).toContain("persona newer sets");
  await project.shell(`${CLI} agent unpublish support`);
  await agentsOf(owner).removePersona("newer");
  await expectTurnSurvives("second", async () => {
    expect.soft(await project.shell("deploy/rollback --yes")).toMatch(ONLY_THE_AGENT);
  });
  const oldCore = oldImages[`/${project.name}-serving-1`];
  expect.soft(await images()).toEqual({ ...oldImages, [a2a]: oldCore });
  expect(git(root, "rev-parse", "HEAD")).toBe(newCommit);

  await expectTurnSurvives("third", async () => {
    expect.soft(await project.shell(upgrade)).toMatch(ONLY_THE_AGENT);
  });
  expect(await images()).toEqual(newImages);
  await expectNothingLost();

  // No script knows of this container.
  await project.shell(`COTAL_CORE_IMAGE=${oldCore} COTAL_PULL_POLICY=never docker compose up -d --no-deps serving`);
  await expect.poll(() => doctor(project), { ...POLL, interval: 10_000 }).toContain("0.6.0 or earlier (serving)");
});
