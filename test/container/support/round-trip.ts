/** A deployment of a release that upgrades to this checkout and goes back, with clients that do not retry. */
import { readFileSync } from "node:fs";
import { expect, onTestFinished } from "vitest";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { extractRelease } from "../../compat/release.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { NOTHING_LOST, compare, readBackIds, startTraffic } from "../../support/messaging/traffic.ts";
import { personaText } from "../../support/spaces/managed-space.ts";
import { agentsOf } from "./agents.ts";
import { POLL, definePersonas, finishWaitingRun, inManager, startWaitingRun } from "./compose-team.ts";
import { composeProject } from "./compose.ts";
import { commitAll } from "./versions.ts";

/** The CLI of the version that is deployed. */
export const CLI = "docker compose run --rm -T --no-deps cli";
/** Doctor's report, which warns that the waiting agent does not use Cotal's tools. */
export const ONLY_THE_AGENT = /warning agents: waiting_\w+ is working[^]*\n1 problem found/;

const WAITING_AGENT = {
  "deploy/personas/waiting.md": personaText("command: [cotal-node, /personas/waiting-agent.mjs]"),
  "deploy/personas/waiting-agent.mjs": readFileSync(new URL("scripts/waiting-agent.mjs", import.meta.url), "utf8"),
};

/** The deployment is removed after the current test. A stage is one change of its version. */
export async function deployRelease(release: string) {
  const root = await extractRelease(release);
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
  const runs = runsOf(owner);
  const stages: string[] = [];
  const waitingRuns: string[] = [];

  /** Each container's image, by the container's name. */
  const images = async () => Object.fromEntries((await project.containers()).map(({ Name, Image }) => [Name, Image]));

  /** Posts the stage's name, starts a run that waits, and keeps an agent in a turn until `change` has returned. */
  async function expectTurnSurvives(stage: string, change: () => Promise<void>) {
    stages.push(stage);
    waitingRuns.push(await startWaitingRun(owner));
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

  async function expectNothingLost() {
    const counts = await traffic.settle(() => readBackIds(member));
    expect.soft({ ...compare(counts), failed: counts.failed }).toMatchObject({ ...NOTHING_LOST, failed: [] });
    expect(await project.shell(`${CLI} history notes`)).toMatch(new RegExp(stages.join("[^]*")));
    for (const runId of waitingRuns) expect(await finishWaitingRun(owner, runId)).toContain("still here");
    const states = (await runs.list()).runs.map(({ state }) => state);
    expect(states).toEqual(Array(stages.length + waitingRuns.length).fill("completed"));
  }

  return { root, project, agents, owner, images, expectTurnSurvives, expectNothingLost };
}
