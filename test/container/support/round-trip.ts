/** A deployment of a release that upgrades to this checkout and goes back, with clients that do not retry. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import type { Session } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { clientOf, messageOf, tokenIn } from "../../a2a/support.ts";
import { extractRelease } from "../../upgrade/release.ts";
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
const ONLY_THE_AGENT = /warning agents: waiting_\w+ is working[^]*\n1 problem found/;

const WAITING_AGENT = {
  "deploy/personas/waiting.md": personaText("command: [cotal-node, /personas/waiting-agent.mjs]"),
  "deploy/personas/waiting-agent.mjs": readFileSync(new URL("scripts/waiting-agent.mjs", import.meta.url), "utf8"),
};

export const PUBLISH = `${CLI} agent publish support --role triage --caller shop --json`;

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
  await project.shell(`${CLI} actor grant helper --role triage`);
  const holder = startHolder(await agents.as("helper", "triage"));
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

  /** Also keeps five requests open. From 0.8.0 on, only two of them are in the queue, and the others are held in their rows. */
  async function expectWorkSurvives(stage: string, script: string, before = async () => {}) {
    const answerAll = holder.hold();
    const texts = [1, 2, 3, 4, 5].map((number) => `${stage} ${number}`);
    const results = [];
    for (const text of texts) results.push((await owner.request({ role: "triage" }, text)).result());
    // A rejection during the script is reported below.
    const ended = Promise.allSettled(results);
    await expect.poll(() => holder.received, POLL).toContain(texts[0]);

    await expectTurnSurvives(stage, async () => {
      await before();
      expect.soft(await project.shell(script)).toMatch(ONLY_THE_AGENT);
    });

    answerAll();
    expect.soft(await ended).toMatchObject(texts.map((text) => ({ value: { state: "answered", text } })));
    expect.soft(holder.received.splice(0).toSorted()).toEqual(texts);
  }

  /** Returns a check that the publication `support` answers this caller's token. */
  async function publishToShop() {
    const secretFile = join(project.state, "shop.secret");
    await project.json("actor", "secret", "shop", "--a2a-only", "--out", secretFile);
    const { url } = JSON.parse(await project.shell(PUBLISH));
    const shop = clientOf(url, tokenIn(readFileSync(secretFile, "utf8")));
    return async (text: string) => {
      expect.soft(await shop.send(messageOf(text))).toMatchObject({ artifacts: [{ parts: [{ text }] }] });
      holder.received.length = 0;
    };
  }

  async function expectNothingLost() {
    const counts = await traffic.settle(() => readBackIds(member));
    expect.soft({ ...compare(counts), failed: counts.failed }).toMatchObject({ ...NOTHING_LOST, failed: [] });
    expect(await project.shell(`${CLI} history notes`)).toMatch(new RegExp(stages.join("[^]*")));
    for (const runId of waitingRuns) expect(await finishWaitingRun(owner, runId)).toContain("still here");
    const states = (await runs.list()).runs.map(({ state }) => state);
    expect(states).toEqual(Array(stages.length + waitingRuns.length).fill("completed"));
  }

  return { root, project, images, expectWorkSurvives, publishToShop, expectNothingLost };
}
