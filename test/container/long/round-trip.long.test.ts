/** A deployment of 0.8.0 upgrades, goes back and upgrades again, while requests are being handled and others wait. */
import { expect, test } from "vitest";
import { EIGHTH_RELEASE, hasRelease } from "../../upgrade/release.ts";
import { blockWith } from "../../support/programs/documented.ts";
import { CLI, PUBLISH, deployRelease } from "../support/round-trip.ts";
import { commitThisVersion, git } from "../support/versions.ts";

test("nothing from any stage is lost", { timeout: 3_600_000, skip: !hasRelease }, async () => {
  const deployment = await deployRelease(EIGHTH_RELEASE);
  const { root, project, images, expectWorkSurvives } = deployment;
  const oldImages = await images();
  const upgrade = blockWith("operate/upgrade.md", "deploy/upgrade");
  const newCommit = commitThisVersion(root);

  await expectWorkSurvives("first", upgrade);
  const newImages = await images();
  expect.soft(Object.keys(newImages).toSorted()).toEqual(Object.keys(oldImages).toSorted());
  expect(newImages).not.toMatchObject(oldImages);

  const expectShopAnswered = await deployment.publishToShop();
  await expectShopAnswered("over A2A");
  await project.shell(`${PUBLISH} --mcp`);
  expect.soft(await project.shell("deploy/rollback --yes", 1)).toContain("support is published over MCP");
  expect(await images()).toEqual(newImages);

  await project.shell(PUBLISH);
  await expectWorkSurvives("second", "deploy/rollback --yes");
  expect.soft(await images()).toEqual(oldImages);
  expect.soft(await project.shell(`${CLI} --version`)).toContain("0.8.0");
  expect(git(root, "rev-parse", "HEAD")).toBe(newCommit);
  await expectShopAnswered("after going back");

  await expectWorkSurvives("third", upgrade);
  expect(await images()).toEqual(newImages);
  await deployment.expectNothingLost();
  await expectShopAnswered("again");
});
