/** The neighbour in `cluster-neighbour`: either the agents of the busy space, or threads that only compute. */
import { once } from "node:events";
import { Worker, isMainThread, workerData } from "node:worker_threads";
import { answerParent } from "../support/child.ts";
import { type Agents, type Place, cotalAgents, numbers, p99Ms } from "./agents.ts";

export type Job =
  | { readonly kind: "open"; readonly place: Place; readonly agents: number }
  | { readonly kind: "send"; readonly perSecond: number; readonly seconds: number }
  | { readonly kind: "compute"; readonly cores: number; readonly seconds: number };

/** The busy space's work is spread over both cores too. */
const THREADS = 2;
const PERIOD_MS = 10;

/** Uses this share of one core, in short turns. */
function compute({ share, seconds }: { share: number; seconds: number }): void {
  const cell = new Int32Array(new SharedArrayBuffer(4));
  for (const end = performance.now() + seconds * 1000; performance.now() < end;) {
    for (const turnEnd = performance.now() + share * PERIOD_MS; performance.now() < turnEnd;);
    Atomics.wait(cell, 0, 0, Math.max(0, 1 - share) * PERIOD_MS);
  }
}

let agents: Agents;

async function perform(job: Job): Promise<unknown> {
  if (job.kind === "open") return void (agents = await cotalAgents(job.place, job.agents));
  if (job.kind === "send") return p99Ms(agents, job.perSecond, job.seconds);
  const options = { workerData: { share: job.cores / THREADS, seconds: job.seconds } };
  await Promise.all(numbers(THREADS).map(() => once(new Worker(import.meta.filename, options), "exit")));
  return;
}

if (isMainThread) answerParent(perform);
else compute(workerData);
