/** A team and a workflow that a credentials file starts, for a local space and for one in containers. */
import { expect } from "vitest";
import { agentsOf } from "../../../exports/source/agents.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";

export const POLL = { timeout: 150_000, interval: 250 };
export const LEAD = ["--owner", "acme", "--actor", "lead", "--subscribe", "general,team.>"];
export const LEAD_CAPABILITIES = ["--capability", "spawn,run,approve,assign-roles"];

export const TEAM = `apiVersion: cotal/v1
kind: Mesh
agent: scripted
agents:
  scribe: {instructions: Take notes.}
channels:
  general: {subscribe: [scribe]}
`;

const WORKFLOW = `const agent = await spawn("reviewer");
await checkpoint("go", "Continue?", { timeout: "1d" });
await turn(agent, { name: "after", prompt: "still here" });
await checkpoint("end", "Finish?", { timeout: "1d" });`;

const stepsOf = async (lead: Session, runId: string): Promise<string[]> =>
  (await runsOf(lead).steps(runId)).steps.map(({ kind, state }) => `${kind} ${state}`);

/** Starts a run that spawns an agent, and waits before it prompts the agent. */
export async function startRun(lead: Session): Promise<string> {
  await agentsOf(lead).definePersona("reviewer", "---\nagent: scripted\n---\nYou review.\n");
  const { runId } = await runsOf(lead).start({ source: WORKFLOW });
  await expect.poll(() => stepsOf(lead, runId), POLL).toEqual(["spawn ok", "checkpoint pending"]);
  return runId;
}

/** Lets the run prompt its agent. It then waits again. */
export async function expectPromptAnswered(lead: Session, runId: string): Promise<void> {
  await expect.poll(() => runsOf(lead).answer(runId), POLL).toBeDefined();
  await expect
    .poll(() => stepsOf(lead, runId), POLL)
    .toEqual(["spawn ok", "checkpoint ok", "turn ok", "checkpoint pending"]);
}

/** Returns the process ids of the team's agent and the run's, once both are running. */
export async function agentPids(lead: Session): Promise<number[]> {
  const running = async () => (await agentsOf(lead).list()).agents.flatMap(({ pid }) => pid ?? []);
  await expect.poll(running, POLL).toHaveLength(2);
  return running();
}
