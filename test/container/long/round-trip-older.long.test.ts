/** A deployment of 0.7.0 upgrades, goes back and upgrades again. Its first upgrade is killed. */
import { expect, test } from "vitest";
import { SEVENTH_RELEASE, hasRelease } from "../../upgrade/release.ts";
import { blockWith } from "../../support/programs/documented.ts";
import { POLL, doctor } from "../support/compose-team.ts";
import { CLI, PUBLISH, deployRelease } from "../support/round-trip.ts";
import { commitThisVersion, git, killWhen } from "../support/versions.ts";

test("nothing from any stage is lost", { timeout: 3_600_000, skip: !hasRelease }, async () => {
  const deployment = await deployRelease(SEVENTH_RELEASE);
  const { root, project, images, expectWorkSurvives } = deployment;
  const oldImages = await images();
  const upgrade = blockWith("operate/upgrade.md", "deploy/upgrade");
  const newCommit = commitThisVersion(root);

  await expectWorkSurvives("first", upgrade, async () => {
    const hasSubstitute = `docker ps --quiet --filter label=cotal-substitute=${project.name} | grep -q .`;
    await project.shell(killWhen("deploy/upgrade", hasSubstitute));
    expect.soft(await doctor(project)).toContain("deploy/upgrade has not finished");
  });
  const newImages = await images();
  const a2a = `/${project.name}-a2a-1`;
  expect.soft(Object.keys(newImages).toSorted()).toEqual([...Object.keys(oldImages), a2a].toSorted());
  expect(newImages).not.toMatchObject(oldImages);

  const expectShopAnswered = await deployment.publishToShop();
  await expectShopAnswered("over A2A");
  await project.shell(`${CLI} task limits triage --max-open-requests 50`);
  const refusal = await project.shell("deploy/rollback --yes", 1);
  expect.soft(refusal).toContain("support is published in the space");
  expect.soft(refusal).toContain("triage has limits for each caller");
  expect(await images()).toEqual(newImages);

  await project.shell(`${CLI} agent unpublish support; ${CLI} task limits triage --remove`);
  await expectWorkSurvives("second", "deploy/rollback --yes");
  const oldCore = oldImages[`/${project.name}-serving-1`];
  expect.soft(await images()).toEqual({ ...oldImages, [a2a]: oldCore });
  expect.soft(await project.shell(`${CLI} --version`)).toContain("0.7.0");
  expect(git(root, "rev-parse", "HEAD")).toBe(newCommit);

  await expectWorkSurvives("third", upgrade);
  expect(await images()).toEqual(newImages);
  await deployment.expectNothingLost();
  await project.shell(PUBLISH);
  await expectShopAnswered("again");

  // No script knows of this container.
  await project.shell(`COTAL_CORE_IMAGE=${oldCore} COTAL_PULL_POLICY=never docker compose up -d --no-deps serving`);
  await expect
    .poll(() => doctor(project), { ...POLL, interval: 10_000 })
    .toMatch(/run different builds of Cotal: .*\(serving\)/);
});
