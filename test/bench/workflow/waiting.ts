/**
 * `workflow-waiting`: the memory that a run with one agent takes while it waits for approval. It is the growth of all the
 * space's processes, including the broker, divided by the number of runs. The manager has capacity 8.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { processesUsing } from "../../support/programs/cli.ts";
import { until } from "../../support/until.ts";
import { type SlotSpace, startSlotSpace } from "../../workflows/support/slots.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { proportionalMiB } from "../support/resident.ts";

const [RUNS, CAPACITY] = [200, 8];
/** The daemons and the broker take this long to free what starting the runs needed. The baseline waits as long. */
const SETTLE_MS = 90_000;

export async function workflowWaiting(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startSlotSpace(CAPACITY);
  cleanup.defer(space.stop);
  const { before, after } = await measureWaiting(space, RUNS);
  const note = `${RUNS} runs; the space grew from ${Math.round(before.total)} to ${Math.round(after.total)} MiB`;
  const total: Metric = { metric: "waiting_run", unit: "MiB", aim: "<= 1", note };
  report(benchLine("workflow", total, [(after.total - before.total) / RUNS]), total);
  const broker: Metric = { metric: "waiting_run_in_broker", unit: "MiB" };
  report(benchLine("workflow", broker, [(after.broker - before.broker) / RUNS]), broker);
}

/** Starts the runs, and returns the space's memory in MiB before that, and once they all wait. */
async function measureWaiting(space: SlotSpace, count: number) {
  // One run first, so that the daemons have loaded their code.
  const [first = ""] = await space.beginMany(1);
  await space.untilAsked(1);
  await space.approve(first);
  const before = await settledMiB(space);
  await space.beginMany(count);
  await space.untilAsked(count, 1_200_000);
  return { before, after: await settledMiB(space) };
}

async function settledMiB(space: SlotSpace): Promise<{ total: number; broker: number }> {
  const haveStopped = async (): Promise<boolean> => {
    await sleep(2000);
    return (await space.withProcesses()).length === 0;
  };
  await until("no agent has a process", haveStopped, 300_000);
  await sleep(SETTLE_MS);
  const processes = processesUsing(space.state);
  return { total: sumMiB(processes), broker: sumMiB(processes.filter((line) => line.includes("nats-server"))) };
}

/** Each line starts with a process id. */
const sumMiB = (lines: readonly string[]): number =>
  lines.reduce((sum, line) => sum + proportionalMiB(Number.parseInt(line, 10)), 0);
