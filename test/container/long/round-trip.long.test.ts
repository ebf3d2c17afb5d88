/** A deployment of 0.7.0 upgrades, goes back and upgrades again, while requests are being handled and others wait. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { Session } from "../../../shared/sdk/index.ts";
import { clientOf, messageOf, tokenIn } from "../../a2a/support.ts";
import { SEVENTH_RELEASE, hasRelease } from "../../compat/release.ts";
import { blockWith } from "../../support/programs/documented.ts";
import { POLL } from "../support/compose-team.ts";
import { CLI, ONLY_THE_AGENT, deployRelease } from "../support/round-trip.ts";
import { commitThisVersion, git } from "../support/versions.ts";

const PUBLISH = `${CLI} agent publish support --role triage --caller shop --json`;

/** Echoes requests one at a time. After `hold`, it answers none until the returned function is called. */
function startHolder(session: Session) {
  const received: string[] = [];
  let released = Promise.resolve();
  session.onRequest(async ({ text }) => {
    received.push(text);
    await released;
    return text;
  });
  const hold = () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    released = promise;
    return resolve;
  };
  return { received, hold };
}

test("nothing from any stage is lost", { timeout: 3_600_000, skip: !hasRelease }, async () => {
  const deployment = await deployRelease(SEVENTH_RELEASE);
  const { root, project, owner, images } = deployment;
  const oldImages = await images();
  const upgrade = blockWith("operate/upgrade.md", "deploy/upgrade");
  await project.shell(`${CLI} actor grant helper --role triage`);
  const holder = startHolder(await deployment.agents.as("helper", "triage"));

  /** This version queues only two of a caller's requests, and holds the others in their rows. */
  async function expectWorkSurvives(stage: string, script: string) {
    const release = holder.hold();
    const texts = [1, 2, 3, 4, 5].map((number) => `${stage} ${number}`);
    const results = [];
    for (const text of texts) results.push((await owner.request({ role: "triage" }, text)).result());
    // A rejection during the script is reported below.
    const ended = Promise.allSettled(results);
    await expect.poll(() => holder.received, POLL).toContain(texts[0]);

    await deployment.expectTurnSurvives(stage, async () => {
      expect.soft(await project.shell(script)).toMatch(ONLY_THE_AGENT);
    });

    release();
    expect.soft(await ended).toMatchObject(texts.map((text) => ({ value: { state: "answered", text } })));
    expect.soft(holder.received.splice(0).toSorted()).toEqual(texts);
  }

  const newCommit = commitThisVersion(root);
  await expectWorkSurvives("first", upgrade);
  const newImages = await images();
  const a2a = `/${project.name}-a2a-1`;
  expect.soft(Object.keys(newImages).toSorted()).toEqual([...Object.keys(oldImages), a2a].toSorted());
  expect(newImages).not.toMatchObject(oldImages);

  const secretFile = join(project.state, "shop.secret");
  await project.json("actor", "secret", "shop", "--a2a-only", "--out", secretFile);
  const { url } = JSON.parse(await project.shell(PUBLISH));
  const shop = clientOf(url, tokenIn(readFileSync(secretFile, "utf8")));
  const task = await shop.send(messageOf("over A2A"));
  expect.soft(task).toMatchObject({ artifacts: [{ parts: [{ text: "over A2A" }] }] });
  holder.received.length = 0;
  await project.shell(`${CLI} task limits triage --max-open-requests 50`);
  const refusal = await project.shell("deploy/rollback --yes", 1);
  expect.soft(refusal).toContain("support is published in the space");
  expect.soft(refusal).toContain("triage has limits for each caller");
  expect(await images()).toEqual(newImages);

  await project.shell(`${CLI} agent unpublish support; ${CLI} task limits triage --remove`);
  await expectWorkSurvives("second", "deploy/rollback --yes");
  expect.soft(await images()).toEqual({ ...oldImages, [a2a]: oldImages[`/${project.name}-serving-1`] });
  expect.soft(await project.shell(`${CLI} --version`)).toContain("0.7.0");
  expect(git(root, "rev-parse", "HEAD")).toBe(newCommit);

  await expectWorkSurvives("third", upgrade);
  expect(await images()).toEqual(newImages);
  await deployment.expectNothingLost();
  await project.shell(PUBLISH);
  expect(await shop.send(messageOf("again"))).toMatchObject({ artifacts: [{ parts: [{ text: "again" }] }] });
});
