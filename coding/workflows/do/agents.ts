/** Starts and stops the coder and the reviewer. */
import { type StepError, asStepError } from "../lib/errors.ts";
import type { Change } from "../lib/worktrees.ts";
import { type Coder, type Task, worktreeOf } from "./input.ts";
import { type Job, type RoundStart, newJob } from "./job.ts";
import { prepareCoder } from "./prepare.ts";

export type Started = { readonly job: Job; readonly firstRound: RoundStart };
type Spawned = { readonly agent: Cotal.Agent } | { readonly error: StepError };

export function spawnCoder(persona: string, worktree: string): Promise<Cotal.Agent> {
  return spawn(persona, { name: "coder", worktree, onFork: "adopt" });
}

export function spawnReviewer(task: Task, worktree: string): Promise<Cotal.Agent> {
  return spawn(task.reviewer, { name: "reviewer", worktree, onFork: "adopt" });
}

export function coderAt(task: Task, index: number): Coder {
  const coder = task.coders[index];
  assert(coder !== undefined, "the input's coders must not be empty");
  return coder;
}

/** Starts the only coder and the reviewer together, and adds those that have started to `running`. */
export async function startAgents(task: Task, base: Change, running: Cotal.Agent[]): Promise<Started> {
  const { coder: persona, coderName } = coderAt(task, 0);
  const worktree = worktreeOf(task, 0);
  const prompt = await prepareCoder(task, base, 0, persona);
  const { coding, reviewing } = await parallel(
    {
      coding: () => tryToStart(() => spawnCoder(persona, worktree)),
      reviewing: () => tryToStart(() => spawnReviewer(task, worktree)),
    },
    { name: "try-to-start" },
  );
  if ("agent" in coding) running.push(coding.agent);
  if ("agent" in reviewing) running.push(reviewing.agent);
  if ("error" in coding) throw coding.error;
  if ("error" in reviewing) throw reviewing.error;
  const job = newJob({ task, base, worktree, coder: coding.agent, coderName }, reviewing.agent, 0);
  return { job, firstRound: { kind: "code", prompt } };
}

/** Returns a failure instead of throwing it, so that an agent that started at the same time can be stopped. */
async function tryToStart(spawnAgent: () => Promise<Cotal.Agent>): Promise<Spawned> {
  try {
    return { agent: await spawnAgent() };
  } catch (error) {
    return { error: asStepError(error) };
  }
}

/** Stops the agents' processes until their next turns. If that fails, they only keep running. */
export async function putAgentsOnStandby({ coder, reviewer }: Job): Promise<void> {
  for (const { agent: name } of [coder, reviewer]) {
    try {
      await cotal.call("manager", "standby", { agent: { name } }, { name: "standby" });
    } catch (error) {
      log(`The agent ${name} may keep running while the pull request waits: ${asStepError(error).message}`);
    }
  }
}

/** The agents of a failed run would otherwise be kept for days, and delay the worktree's teardown. */
export async function stopAgents(running: readonly Cotal.Agent[]): Promise<void> {
  for (const agent of running) await cotal.despawn(agent);
}
