/** Agents, runs, actions and Serving commands that a release left behind continue in this version. */
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, cpSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { type Item, including, matching, textsOf } from "../support/programs/cli.ts";
import {
  CHECKOUT,
  type Cli,
  NEWEST_RELEASE,
  POLL,
  approvalFrom,
  cliAt,
  installRelease,
  last,
  scratchDirectory,
} from "./release.ts";

const FILES = {
  "ci.pem": generateKeyPairSync("ed25519").privateKey.export({ format: "pem", type: "pkcs8" }),
  "stored.md": "---\nagent: scripted\nrole: help\n---\nStored in the space.\n",
  "report.js": "cotal.output(cotal.input);",
  "fix.js": `
    const worker = await spawn("stored");
    const first = await turn(worker, { name: "first", prompt: "write it" });
    const decision = await checkpoint("accept", "Accept the change?", { timeout: "2d" });
    const second = await turn(worker, { name: "second", prompt: "ship it" });
    cotal.output([first.note, decision.value.approved, second.note]);`,
  "once.js": `
    const worker = await spawn("stored");
    cotal.output((await turn(worker, { name: "only", prompt: "try it" })).note);`,
};
const CALLER = ["--profile", "ci.json", "--key", "ci.pem"];
/** An operation that only the new application answers. Its deadline outlasts the test. */
const PENDING = ["2", "later", "--timeout", "9m", ...CALLER];
const AS_CI = ["--as", "ci"];

const fieldOf = (items: readonly Item[], field: string) => items.map((item) => String(item[field])).sort();
const omit = (items: readonly Item[], ...fields: string[]) =>
  items.map((item) => Object.fromEntries(Object.entries(item).filter(([field]) => !fields.includes(field))));
const nextDm = async (cli: Cli) => textsOf(await cli.json("tail", "--dm", "--count", "1", "--timeout", "60"));

function deploy(cli: Cli, id: string, ask: boolean, ...flags: string[]) {
  const args = JSON.stringify({ version: id, ask });
  return cli.json("submit", "com.example.deploy", "deploy", "--id", id, "--args", args, ...AS_CI, ...flags);
}

async function expectAgentState(cli: Cli, name: string, state: string) {
  await expect.poll(() => cli.json("ps"), POLL).toContainEqual(expect.objectContaining({ name, state }));
}

/** Endpoint names and callers' keys are not in a backup, so a restored space needs this too. */
async function authorise(cli: Cli) {
  const owner = String((await last(cli, "whoami"))?.["principal"]).replace(/\..*/, "");
  for (const name of ["deploy", "jobs"]) await cli.json("endpoint", "assign", `com.example.${name}`, "--owner", owner);
  await cli.json("serving", "policy", "jobs", "ci", "--public-key", "ci.pem", "--profile", "ci.json");
}

/** Starts application.mjs with the SDK of the CLI's version. Returns a function that stops it. */
async function startApplication(cli: Cli, server: string, label: string) {
  const origin = String((await last(cli, "serving", "list"))?.["origin"]);
  const child = cli.node("application.mjs", server, origin, label);
  const failure = child.then(({ stderr }) => `exited: ${stderr}`);
  expect(String(await Promise.race([once(child.stdout, "data"), failure]))).toBe("ready\n");
  return async () => {
    child.kill("SIGINT");
    await child;
  };
}

/** The JSON that a user's script reads, without the fields that a restart changes. */
async function listings(cli: Cli) {
  return {
    // The agent of a run that has waited for a minute is on standby, and so is not serving its role.
    agents: omit(await cli.json("ps"), "pid", "runnerPid", "state", "serving", "detail", "turns"),
    personas: await cli.json("persona", "list"),
    schedules: omit(await cli.json("run", "schedule", "list"), "nextAt"),
    services: omit(await cli.json("serving", "list"), "url", "backlogMs"),
    finishedGoal: await cli.json("goal", ...AS_CI, "show", "finished"),
  };
}

async function populate(cli: Cli, server: string) {
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cli.project, name), text);
  copyFileSync(join(import.meta.dirname, "application.mjs"), join(cli.project, "application.mjs"));

  await cli.json("init", "--agent", "scripted");
  await cli.json("team", "up");
  await cli.json("dm", "coder", "before the upgrade");
  expect(await nextDm(cli)).toEqual([matching(/You said: "before the upgrade"/)]);
  await cli.json("agent", "pause", "coder");
  await cli.json("dm", "coder", "still unread");
  await cli.json("dm", "reviewer", "run npm test");
  await approvalFrom(cli, "agent reviewer");

  await cli.json("persona", "add", "stored.md");
  const runId = String((await last(cli, "run", "start", "fix.js", "--detach"))?.["runId"]);
  await cli.json("run", "schedule", "set", "report.js", "--cron", "0 9 29 2 *", "--input", "7");
  const approval = await approvalFrom(cli, `run ${runId}`);

  await cli.json("serving", "publish", "jobs", "com.example.jobs");
  await cli.json("actor", "grant", "application", "--capability", "serve");
  await cli.json("actor", "grant", "ci", "--capability", "com.example.jobs,com.example.deploy");
  await authorise(cli);
  const stop = await startApplication(cli, server, "old");
  await deploy(cli, "finished", false);
  await deploy(cli, "unfinished", true, "--detach");
  await expect.poll(() => last(cli, "goal", ...AS_CI, "show", "unfinished"), POLL).toMatchObject({ state: "waiting" });
  expect(await cli.run("serving", "send", "1", "now", ...CALLER)).toMatchObject({ stdout: "old did now" });
  expect(await cli.run("serving", "send", ...PENDING, "--wait", "1s")).toMatchObject({ exitCode: 4 });
  await stop();
  const conversation = await cli.json("logs", "coder");
  return { runId, approval, conversation, listings: await listings(cli) };
}

type Stored = Awaited<ReturnType<typeof populate>>;

async function expectListed(cli: Cli, stored: Stored, ...changed: string[]) {
  const expected = Object.entries(stored.listings).map(([name, items]) => [name, omit(items, ...changed)] as const);
  await expect.poll(() => listings(cli), POLL).toMatchObject(Object.fromEntries(expected));
  expect(await cli.json("approvals")).toContainEqual(expect.objectContaining(stored.approval));
  expect(await cli.json("team", "up", "--dry-run")).toMatchObject([{ action: "keep" }, { action: "keep" }]);
}

async function expectAgentsAnswer(cli: Cli, { conversation }: Stored) {
  await expectAgentState(cli, "coder", "paused");
  await cli.json("agent", "resume", "coder");
  expect(await nextDm(cli)).toEqual([matching(/You said: "still unread"/)]);
  const log = await cli.json("logs", "coder");
  // The release had one conversation for all callers, so none of them may continue it.
  expect(fieldOf(log.slice(conversation.length), "text")).not.toContainEqual(matching(/Reopened the conversation/));
  expect(log.slice(0, conversation.length)).toMatchObject(conversation);
  const prompts = log.filter(({ type }) => type === "prompt");
  expect(fieldOf(prompts, "text")).toEqual([matching(/before the upgrade/), matching(/still unread/)]);

  // The reviewer repeats its interrupted turn, and asks again.
  await expectAgentState(cli, "reviewer", "waiting");
  await cli.json("approve", String((await approvalFrom(cli, "agent reviewer"))["id"]));
  expect(await nextDm(cli)).toEqual([matching(/That was approved/)]);
}

async function expectRunCompletes(cli: Cli, { runId, approval }: Stored) {
  await cli.json("approve", String(approval["id"]));
  expect(await last(cli, "run", "show", runId, "--follow")).toMatchObject({
    state: "completed",
    output: [matching(/write it/), true, matching(/ship it/)],
  });
}

async function expectActionCompletes(cli: Cli) {
  await cli.json("goal", "resume", "unfinished", ...AS_CI);
  const goal = await last(cli, "goal", "show", "unfinished", "--follow", ...AS_CI);
  expect(goal).toMatchObject({ state: "succeeded", data: "new released unfinished" });
}

async function expectServed(cli: Cli) {
  expect(await cli.run("serving", "result", "1", ...CALLER)).toMatchObject({ stdout: "old did now" });
  expect(await cli.run("serving", "send", ...PENDING)).toMatchObject({ stdout: "new did later" });
}

async function expectClientWorks(cli: Cli) {
  expect(await last(cli, "spawn", "stored", "--name", "late")).toMatchObject({ name: "late", persona: "stored" });
  expect(fieldOf(await cli.json("ps"), "name")).toEqual(including("coder", "late", "reviewer"));
  expect(fieldOf(await cli.json("persona", "list"), "name")).toEqual(["coder", "reviewer", "stored"]);
  expect(await last(cli, "run", "start", "once.js")).toMatchObject({ state: "completed", output: matching(/try it/) });
  expect(fieldOf(await cli.json("logs", "coder"), "text")).toContainEqual(matching(/still unread/));
  expect(await last(cli, "despawn", "late")).toMatchObject({ name: "late" });
}

/** Needs the upgraded settings of the streams, and the operator's new permission. */
async function expectPrunes(cli: Cli, { runId }: Stored) {
  await cli.json("limits", "set", "work", "--age", "1s");
  await expect.poll(() => cli.run("run", "show", runId), POLL).toMatchObject({ stderr: matching(/no run/) });
  const finished = () => last(cli, "goal", ...AS_CI, "list");
  await expect.poll(finished, POLL).toMatchObject({ state: "succeeded", error: { code: "expired" } });
}

export async function expectWorkContinues(commit: string) {
  const [home, saved] = [scratchDirectory(), scratchDirectory()];
  const release = await installRelease(commit);
  const released = cliAt(release, home);
  const stored = await populate(released, await released.up());
  await released.json("backup", "main", join(saved, "backup"));
  await released.json("down");
  // The manual tells operators to save the manager's data with a backup.
  const managed = join("spaces", "main", "managed");
  cpSync(join(released.state, managed), join(saved, "managed"), { recursive: true });

  // An upgrade removes the old programs, so no stored path to them may be needed.
  const moved = join(saved, "release");
  renameSync(release.root, moved);
  const upgraded = cliAt(CHECKOUT, home);
  const server = await upgraded.up();
  await expectListed(upgraded, stored);
  await expectAgentsAnswer(upgraded, stored);
  await expectRunCompletes(upgraded, stored);
  const stop = await startApplication(upgraded, server, "new");
  await expectActionCompletes(upgraded);
  await expectServed(upgraded);
  expect(await upgraded.run("doctor")).toMatchObject({ exitCode: 0 });
  renameSync(moved, release.root);
  if (commit === NEWEST_RELEASE) await expectClientWorks(released);
  await expectPrunes(upgraded, stored);
  await stop();
  await upgraded.json("down");

  renameSync(release.root, moved);
  const restored = cliAt(CHECKOUT, scratchDirectory(), released.project);
  await restored.restore(join(saved, "backup"));
  cpSync(join(saved, "managed"), join(restored.state, managed), { recursive: true });
  const restoredServer = await restored.up();
  // A restore gives every actor a new lifecycle, and rebuilds finished goals without their attempt count.
  await expectListed(restored, stored, "uid", "fingerprint", "attempt");
  await expectAgentsAnswer(restored, stored);
  await restored.json("run", "resume", stored.runId);
  await expectRunCompletes(restored, stored);
  expect(fieldOf(await restored.json("goal", "list", ...AS_CI), "state")).toEqual(["succeeded", "uncertain"]);
  await authorise(restored);
  await startApplication(restored, restoredServer, "new");
  await expectServed(restored);
}
