/** A deployment of 0.6.0 upgrades, goes back and upgrades again, with an agent in a turn and clients that do not retry. */
import { readFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { agentsOf as managedAgentsOf } from "../../../shared/sdk/agents/agents.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { SIXTH_RELEASE, extractRelease, hasRelease } from "../../compat/release.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { NOTHING_LOST, compare, readBackIds, startTraffic } from "../../support/messaging/traffic.ts";
import { blockWith } from "../../support/programs/documented.ts";
import { personaText } from "../../support/spaces/managed-space.ts";
import { agentsOf } from "../support/agents.ts";
import { POLL, definePersonas, doctor, finishWaitingRun, inManager, startWaitingRun } from "../support/compose-team.ts";
import { type Compose, composeProject } from "../support/compose.ts";
import { commitAll, commitThisVersion, git, killWhen } from "../support/versions.ts";

const CLI = "docker compose run --rm -T --no-deps cli";
const WAITING_AGENT = {
  "deploy/personas/waiting.md": personaText("command: [cotal-node, /personas/waiting-agent.mjs]"),
  "deploy/personas/waiting-agent.mjs": readFileSync(
    new URL("../support/scripts/waiting-agent.mjs", import.meta.url),
    "utf8",
  ),
};
/** Doctor's report, which warns that this agent does not use Cotal's tools. */
const ONLY_THE_AGENT = /warning agents: waiting_\w+ is working[^]*\n1 problem found/;

/** Posts the stage's name, and keeps an agent in a turn until `change` has returned. */
async function expectTurnSurvives(project: Compose, owner: Session, stage: string, change: () => Promise<void>) {
  const runs = runsOf(owner);
  await owner.send("notes", stage);
  const source = `cotal.output((await turn(await spawn("waiting"), { name: "work", prompt: "${stage}" })).note);`;
  const { runId } = await runs.start({ source });
  await expect.poll(() => inManager(project, "ls /tmp"), { ...POLL, interval: 2000 }).toContain(`${stage}.started`);

  await change();

  await inManager(project, `touch /tmp/${stage}.finish`);
  await expect.poll(() => runs.get(runId), POLL).toHaveProperty("endedAt");
  const { state, error, output } = await runs.get(runId);
  expect.soft({ state, error, output }).toEqual({ state: "completed", output: expect.stringContaining(stage) });
}

test("nothing from any stage is lost", { timeout: 3_600_000, skip: !hasRelease }, async () => {
  const root = await extractRelease(SIXTH_RELEASE);
  commitAll(root);
  writeFiles(root, WAITING_AGENT);
  const project = await composeProject({ root, settings: { COTAL_IMAGE: "cotal:test-round-trip" } });
  const agents = agentsOf(() => project);
  onTestFinished(() => agents.closeAll().then(project.down), 300_000);
  await project.shell(`docker compose up -d --build --wait; deploy/desk
    ${CLI} limits set chat --count none; ${CLI} limits set delivery --count none`);
  const [owner, member] = [await agents.as("cli"), await agents.as("member")];
  await definePersonas(owner, "scripted");
  const traffic = await startTraffic([await agents.as("sender")], member, 500);
  const images = async () => Object.fromEntries((await project.containers()).map(({ Name, Image }) => [Name, Image]));
  const oldImages = await images();
  const upgrade = blockWith("operations/upgrade.md", "deploy/upgrade");
  const waitingRuns = [await startWaitingRun(owner)];
  const newCommit = commitThisVersion(root);

  await expectTurnSurvives(project, owner, "first", async () => {
    const hasSubstitute = `docker ps --quiet --filter label=cotal-substitute=${project.name} | grep -q .`;
    await project.shell(killWhen("deploy/upgrade", hasSubstitute));
    expect.soft(await doctor(project)).toContain("deploy/upgrade has not finished");
    expect.soft(await project.shell(upgrade)).toMatch(ONLY_THE_AGENT);
  });
  const newImages = await images();
  expect(Object.keys(newImages).toSorted()).toEqual(Object.keys(oldImages).toSorted());
  expect(newImages).not.toEqual(oldImages);
  waitingRuns.push(await startWaitingRun(owner));

  await managedAgentsOf(owner).definePersona("newer", "---\nagent: scripted\nconversations: per-thread\n---\nHello.\n");
  await project.shell(`${CLI} agent publish support --role triage --caller shop`);
  expect.soft(await project.shell("deploy/rollback --yes", 1)).toMatch(/support is published[^]*persona newer sets/);
  await project.shell(`${CLI} agent unpublish support`);
  await managedAgentsOf(owner).removePersona("newer");
  await expectTurnSurvives(project, owner, "second", async () => {
    expect.soft(await project.shell("deploy/rollback --yes")).toMatch(ONLY_THE_AGENT);
  });
  expect(await images()).toEqual(oldImages);
  expect(git(root, "rev-parse", "HEAD")).toBe(newCommit);
  waitingRuns.push(await startWaitingRun(owner));

  await expectTurnSurvives(project, owner, "third", async () => {
    expect.soft(await project.shell(upgrade)).toMatch(ONLY_THE_AGENT);
  });

  expect(await images()).toEqual(newImages);
  const counts = await traffic.settle(() => readBackIds(member));
  expect.soft({ ...compare(counts), failed: counts.failed }).toMatchObject({ ...NOTHING_LOST, failed: [] });
  expect(await project.shell(`${CLI} history notes`)).toMatch(/first[^]*second[^]*third/);
  for (const runId of waitingRuns) expect(await finishWaitingRun(owner, runId)).toContain("still here");
  expect((await runsOf(owner).list()).runs.map(({ state }) => state)).toEqual(Array(6).fill("completed"));

  // No script knows of this container.
  const oldImage = oldImages[`/${project.name}-serving-1`];
  await project.shell(`COTAL_CORE_IMAGE=${oldImage} COTAL_PULL_POLICY=never docker compose up -d --no-deps serving`);
  await expect.poll(() => doctor(project), { ...POLL, interval: 10_000 }).toContain("0.6.0 or earlier (serving)");
});
