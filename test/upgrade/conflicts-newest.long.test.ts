/** Programs on which 0.6.0 and 0.7.0 differ. Each runs with its own release first, and then with this checkout. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { writeFiles } from "../support/changes/repository.ts";
import { matching, textsOf } from "../support/programs/cli.ts";
import { personaText } from "../support/spaces/managed-space.ts";
import {
  CHECKOUT,
  type Cli,
  POLL,
  SEVENTH_RELEASE,
  SIXTH_RELEASE,
  type Version,
  cliAt,
  follow,
  hasRelease,
  installRelease,
  last,
  scratchDirectory,
  start,
} from "./release.ts";
import { PROGRAMS, startProgram } from "./sdk-programs.ts";
import { DAEMONS } from "./task-project.ts";

const OPTIONS = { timeout: 900_000 };
const ONE_SLOT = { COTAL_MANAGER_CAPACITY: "1" };
const [IN_ORDER, TOGETHER] = ["create, update, delete", "delete, update, create"];
const WITH_FALLBACK = 'try { await spawn("helper"); cotal.output("spawned"); } catch { cotal.output("fell back"); }';

/** Starts a release whose only slot is taken by the agent `desk`. */
async function startRelease(commit: string, ...deskFields: string[]) {
  const release = await installRelease(commit);
  const released = cliAt(release, scratchDirectory(), undefined, ONE_SLOT);
  const command = JSON.stringify([process.execPath, join(PROGRAMS, "outage-agent.mjs")]);
  writeFiles(released.project, {
    ".cotal/agents/desk.md": personaText("agent: acp", `command: ${command}`, ...deskFields),
    ".cotal/agents/helper.md": personaText("agent: scripted"),
    "fallback.js": WITH_FALLBACK,
  });
  const server = await released.up(DAEMONS);
  await released.json("actor", "grant", "store", "--role", "records");
  await released.json("spawn", "desk");
  return { release, released, server };
}

async function upgrade(released: Cli, settings = {}) {
  await released.json("down");
  const upgraded = cliAt(CHECKOUT, released.home, undefined, { ...ONE_SLOT, ...settings });
  return { upgraded, server: await upgraded.up(DAEMONS) };
}

async function expectDeskHasPid(cli: Cli) {
  await expect.poll(() => cli.json("ps"), POLL).toMatchObject([{ name: "desk", state: "idle" }]);
  const { pid, runnerPid } = await last(cli, "ps");
  expect(pid).not.toBe(runnerPid);
  expect(existsSync(`/proc/${Number(pid)}`)).toBe(process.platform === "linux");
}

const handleRoleRequests = (version: Version, { home }: Cli, server: string, ...roleHeld: string[]) =>
  startProgram(version, home, "role-order.mjs", server, ...roleHeld);

async function messageDuringOutage(cli: Cli) {
  await cli.json("dm", "desk", "ticket-17", "--as", "ann");
  const items = await cli.json("tail", "--as", "ann", "--count", "1", "--timeout", "115");
  return textsOf(items.filter(({ parts }) => parts !== undefined));
}

test.runIf(hasRelease)("the programs of 0.6.0 work, with the settings of the upgrade steps", OPTIONS, async () => {
  const { release, released, server: earlierServer } = await startRelease(SIXTH_RELEASE);
  const expectProgramsWork = async (version: Version, cli: Cli, server: string, ...roleHeld: string[]) => {
    await expectDeskHasPid(cli);
    const [answers, order, run] = await Promise.all([
      messageDuringOutage(cli),
      handleRoleRequests(version, cli, server, ...roleHeld),
      last(cli, "run", "start", "fallback.js"),
    ]);
    expect(answers).toEqual(["Solved"]);
    expect(order).toMatchObject({ stdout: IN_ORDER, stderr: expect.not.stringContaining("COTAL_ROLE_ORDER") });
    expect(run).toMatchObject({ output: "fell back" });
  };
  await expectProgramsWork(release, released, earlierServer);

  const { upgraded, server } = await upgrade(released, { COTAL_WORKFLOW_SLOT_WAIT_SECONDS: "0" });
  await expectProgramsWork(CHECKOUT, upgraded, server, "1");
  // A program that keeps its SDK needs no setting.
  expect(await handleRoleRequests(release, upgraded, server)).toMatchObject({ stdout: IN_ORDER });
});

/** Returns the state of a request that fails for 40 seconds: once another thread has its answer, and in the end. */
async function requestDuringOutage(cli: Cli) {
  const id = String((await last(cli, "ask", "@desk", "ticket-17", "--thread", "failing"))?.["id"]);
  expect(await last(cli, "ask", "@desk", "hello", "--thread", "other", "--wait")).toMatchObject({ text: "Solved" });
  const stateOf = async (...flags: string[]) =>
    JSON.parse((await cli.run("task", "status", id, "--json", ...flags)).stdout).state;
  return { meanwhile: await stateOf(), finally: await stateOf("--wait") };
}

/** Returns what `cotal run show` prints while the run waits for the slot of `desk`. */
async function expectSpawnWaits(cli: Cli) {
  const runId = await start(cli, "run", "start", "fallback.js");
  let shown = "";
  const show = async () => (shown = (await cli.run("run", "show", runId)).stdout);
  await expect.poll(show, POLL).toContain("waiting for a free slot");
  await cli.json("despawn", "desk");
  expect(await follow(cli, runId)).toMatchObject({ output: "spawned" });
  return shown;
}

test.runIf(hasRelease)("the programs of 0.7.0 work, and their output names the settings", OPTIONS, async () => {
  const { release, released, server: earlierServer } = await startRelease(SEVENTH_RELEASE, "conversations: per-thread");
  expect(await requestDuringOutage(released)).toMatchObject({ finally: "failed" });
  expect(await handleRoleRequests(release, released, earlierServer)).toMatchObject({ stdout: TOGETHER });
  await expectSpawnWaits(released);

  const { upgraded, server } = await upgrade(released);
  await upgraded.json("spawn", "desk");
  await expectDeskHasPid(upgraded);
  expect(await requestDuringOutage(upgraded)).toEqual({ meanwhile: "working", finally: "answered" });
  const warning = matching(/COTAL_ROLE_ORDER[^]*roleHeld: 1/);
  expect(await handleRoleRequests(CHECKOUT, upgraded, server)).toMatchObject({ stdout: TOGETHER, stderr: warning });
  expect(await handleRoleRequests(CHECKOUT, upgraded, server, "8")).toMatchObject({ stdout: TOGETHER, stderr: "" });
  expect(await expectSpawnWaits(upgraded)).toContain("COTAL_WORKFLOW_SLOT_WAIT_SECONDS=0");
});
