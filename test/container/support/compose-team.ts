/** Agents, workflow runs and Serving in a compose project. */
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { agentsOf } from "../../../exports/source/agents.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import type { Compose } from "./compose.ts";
import type { ExampleSetup } from "../../support/serving/example.ts";

const ROOT = join(import.meta.dirname, "../../..");
/** `expect.poll` also retries a call that throws, as calls do while a daemon restarts. */
export const POLL = { timeout: 180_000, interval: 250 };

/** Runs a shell script as root in the manager's container. */
export const inManager = (project: Compose, script: string, ...args: string[]): Promise<string> =>
  project.compose("exec", "-T", "manager", "sh", "-ec", script, "sh", ...args);

/** Runs `cotal doctor` in its container, and returns its output whether or not it finds problems. */
export const doctor = (project: Compose): Promise<string> =>
  project.shell("docker compose run --rm --no-deps cli doctor || [ $? = 5 ]");

export async function expectCleanDoctor(project: Compose, timeout = POLL.timeout): Promise<void> {
  await expect.poll(() => doctor(project), { timeout, interval: 3000 }).toMatch(/^No problems found/);
}

export async function definePersonas(owner: Session, preset: string): Promise<void> {
  for (const name of ["coder", "reviewer"])
    await agentsOf(owner).definePersona(name, `---\nagent: ${preset}\n---\nYou are the ${name}.\n`);
}

export async function startReview(owner: Session): Promise<string> {
  const source = readFileSync(join(ROOT, "examples/workflows/review.js"), "utf8");
  return (await runsOf(owner).start({ source })).runId;
}

const stepsOf = async (owner: Session, runId: string): Promise<string[]> =>
  (await runsOf(owner).steps(runId)).steps.map(({ kind, state }) => `${kind} ${state}`);

export async function expectAwaitingApproval(owner: Session, runId: string): Promise<void> {
  const steps = ["spawn ok", "spawn ok", "turn ok", "ask ok", "checkpoint pending"];
  await expect.poll(() => stepsOf(owner, runId), POLL).toEqual(steps);
}

export async function expectReviewCompletes(owner: Session, runId: string): Promise<void> {
  const runs = runsOf(owner);
  await expectAwaitingApproval(owner, runId);
  await expect.poll(() => runs.answer(runId, { value: { approved: true } }), POLL).toBeDefined();
  const output = { approved: true, rounds: 1, summary: expect.stringMatching(/implement this task/i) as unknown };
  await expect.poll(() => runs.get(runId), POLL).toMatchObject({ state: "completed", stopping: false, output });
  await expect.poll(() => agentsOf(owner).list({ run: runId }), POLL).toMatchObject({ agents: [] });
}

/** Starts a run that waits at a checkpoint and then needs its agent again. */
export async function startWaitingRun(owner: Session): Promise<string> {
  const source = `const agent = await spawn("reviewer");
await checkpoint("go", "Continue?", { timeout: "1d" });
cotal.output((await turn(agent, { name: "after", prompt: "still here" })).note);`;
  const { runId } = await runsOf(owner).start({ source });
  await expect.poll(() => stepsOf(owner, runId), POLL).toEqual(["spawn ok", "checkpoint pending"]);
  return runId;
}

/** Answers the checkpoint of `startWaitingRun`, and returns the agent's reply. */
export async function finishWaitingRun(owner: Session, runId: string): Promise<unknown> {
  const runs = runsOf(owner);
  await expect.poll(() => runs.answer(runId), POLL).toBeDefined();
  await expect.poll(() => runs.get(runId), POLL).toHaveProperty("endedAt");
  const { state, output, error } = await runs.get(runId);
  expect({ state, error }).toEqual({ state: "completed" });
  return output;
}

/** Kills every instance of a service and waits until Docker has restarted them. */
export async function expectRestartAfterCrash(project: Compose, service: string): Promise<void> {
  const before = await project.of(service);
  for (const container of before) await project.crash(container);
  const after = before.map(({ RestartCount }) => ({ RestartCount: RestartCount + 1, State: { Status: "running" } }));
  await expect.poll(() => project.of(service), POLL).toMatchObject(after);
}

/** Kills the host during the first spawn, and the manager and the broker while the coder's turn is open. */
export async function expectReviewSurvivesKills(project: Compose, owner: Session): Promise<void> {
  const agents = agentsOf(owner);
  const runId = await startReview(owner);
  const agentsOfRun = async () => (await agents.list({ run: runId })).agents;
  await expect.poll(agentsOfRun, { ...POLL, interval: 20 }).not.toEqual([]);
  await expectRestartAfterCrash(project, "workflow");
  const coder = (await agentsOfRun()).find(({ persona }) => persona === "coder")?.name ?? "";
  await expect.poll(() => agents.control(coder, "pause"), POLL).toBeDefined();
  await expect.poll(() => stepsOf(owner, runId), POLL).toContainEqual(expect.stringMatching(/^turn /));
  await expectRestartAfterCrash(project, "manager");
  await expect.poll(() => agents.get(coder), POLL).toMatchObject({ state: "paused" });
  await expectRestartAfterCrash(project, "broker");
  await expect.poll(() => agents.control(coder, "resume"), POLL).toBeDefined();
  await expectAwaitingApproval(owner, runId);
  await expect.poll(agentsOfRun, POLL).toMatchObject([{ turns: 1 }, { turns: 1 }]);
  await expectReviewCompletes(owner, runId);
}

/** Prepares an empty directory on the host for the Serving guide's example. */
export async function servingSetup({ server, state }: Compose, directory: string): Promise<ExampleSetup> {
  mkdirSync(join(directory, "node_modules"));
  symlinkSync(ROOT, join(directory, "node_modules", "cotal"));
  return { directory, server, env: { ...process.env, COTAL_STATE: state, COTAL_SERVER: server } };
}
