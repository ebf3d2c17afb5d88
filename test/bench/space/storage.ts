/**
 * `storage-run`: the bytes that one run stores, before and after it is pruned. `storage`:
 * storage and memory after many runs with retention on. `storage-heap`: the broker's heap for each finished run, before and
 * after pruning. `BENCH_RUNS` changes the number of runs.
 */
import { globSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { NatsConnection } from "@nats-io/transport-node";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { connectStoreObserver } from "../../support/spaces/store-observer.ts";
import { finishAgentRun, storedBytes, writeAskingPersona } from "../../support/spaces/stored-work.ts";
import { until } from "../../support/until.ts";
import { type WorkflowSpace, callStep, startWorkflowSpace } from "../../support/workflows/workflow-space.ts";
import { numbers } from "../cluster/agents.ts";
import { watchBrokerHeap } from "../support/broker-config.ts";
import { type Report, benchLine } from "../support/line.ts";
import { residentMiB } from "../support/resident.ts";
import { sized } from "../support/rounds.ts";

const RUNS = Number(process.env["BENCH_RUNS"] ?? sized(2000, 20_000));
const RETENTION = "30s";
const CONCURRENCY = 32;
/** Lets retirements finish, and the broker drop the markers of removed rows. */
const SETTLE_MS = 8000;
/** Lets the broker also release the blocks of messages that it has cached. */
const CACHE_MS = 30_000;

type Measure = (metric: string, unit: string, value: number) => void;

/** Each is a run of the `storage` benchmark. Every tenth is the larger one. */
const SMALL_RUN = 'await sleep("1ms"); cotal.output("done");';
const LARGE_RUN = `await ${callStep("job", "build")}; await checkpoint("go", "Ship it?", { timeout: "1ms", onExpiry: "proceed" });`;

async function open(cleanup: AsyncDisposableStack, report: Report, ...daemons: ("manager" | "workflow")[]) {
  const space = cleanup.adopt(await startWorkflowSpace(...daemons), (started) => started.stop());
  const { nc } = cleanup.adopt(await connectStoreObserver(space.state, space.url), (it) => it.close());
  const measure: Measure = (metric, unit, value) =>
    report(benchLine("storage", { metric, unit }, [value]), { metric, unit });
  return { space, nc, measure };
}

export async function storageRun(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const { space, nc, measure } = await open(cleanup, report, "manager", "workflow");
  writeAskingPersona(space);
  await measureRun(space, nc, measure, { name: "agent_run", count: 5, run: () => finishAgentRun(space) });
  await measureRun(space, nc, measure, { name: "action_run", count: 50, run: () => finishActionRun(space) });
  await measureRun(space, nc, measure, { name: "small_run", count: 50, run: () => space.finish(SMALL_RUN) });
}

export async function storageHeap(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const { space, measure } = await open(cleanup, report, "workflow");
  const heapBytes = await watchBrokerHeap(space);
  const settledHeap = () => sleep(CACHE_MS).then(heapBytes);
  const finishRuns = (count: number) => mapConcurrent(numbers(count), CONCURRENCY, () => finishSmallRun(space));
  const prune = () => sleep(SETTLE_MS).then(() => space.json("run", "prune", "--older-than", "0s"));
  // The first runs fill the broker's bounded tables, such as its list of closed connections.
  await finishRuns(200);
  await prune();
  const before = await settledHeap();
  await finishRuns(RUNS);
  measure("heap_kept", "B", ((await settledHeap()) - before) / RUNS);
  await prune();
  await until("every run is pruned", () => isPruned(space), 1_800_000);
  measure("heap_pruned", "B", ((await settledHeap()) - before) / RUNS);
}

async function finishSmallRun(space: WorkflowSpace): Promise<void> {
  const run = await space.finish(SMALL_RUN);
  if (run.state !== "completed") throw new Error(`a run went wrong: ${JSON.stringify(run)}`);
}

export async function storage(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const { space, nc, measure } = await open(cleanup, report, "workflow");
  await space.json("limits", "set", "work", "--age", RETENTION);
  const before = await storedBytes(nc);
  let [started, failed] = [0, 0];
  const finishNext = async (): Promise<void> => {
    const problem = await space.finish((started += 1) % 10 === 0 ? LARGE_RUN : SMALL_RUN).then(
      ({ state, error }) => (state === "completed" ? undefined : `${state}: ${error?.message}`),
      (thrown: unknown) => String(thrown),
    );
    if (problem !== undefined) {
      failed += 1;
      process.stderr.write(`A run was not seen to complete: ${problem}\n`);
    }
    space.calls.length = 0;
  };
  for (const runs of [RUNS / 10, RUNS]) {
    await mapConcurrent(Array.from({ length: runs - started }), CONCURRENCY, finishNext);
    measure(`failed_${runs}`, "runs", failed);
    for (const name of ["workflow", "provisioner", "auth", "broker"] as const) {
      measure(`${name}_${runs}`, "MiB", residentMiB(space.pid(name)));
    }
    await until("every run is pruned", () => isPruned(space), 1_800_000);
    await sleep(SETTLE_MS);
    measure(`stored_${runs}`, "MB", ((await storedBytes(nc)) - before) / 1e6);
    measure(`disk_${runs}`, "MB", diskBytes(space.state) / 1e6);
  }
}

/** A run that calls one action and waits at one checkpoint, which a person answers. */
async function finishActionRun(space: WorkflowSpace): Promise<void> {
  const { runs } = space;
  const runId = await space.startRun(`await ${callStep("job", "build")}; await checkpoint("go", "Ship it?");`);
  for (let isAnswered = false; !isAnswered;) {
    await sleep(400);
    isAnswered = await runs.answer(runId).then(Boolean, ({ code }: { code: string }) => {
      // The run has not reached its checkpoint yet.
      if (code === "failed-precondition" || code === "not-found") return false;
      throw new Error(`cannot answer run ${runId}: ${code}`);
    });
  }
  const run = await runs.result(runId);
  if (run.state !== "completed") throw new Error(`a run went wrong: ${JSON.stringify(run)}`);
  space.calls.length = 0;
}

async function measureRun(
  space: WorkflowSpace,
  store: NatsConnection,
  measure: Measure,
  { name, count, run }: { readonly name: string; readonly count: number; readonly run: () => Promise<unknown> },
): Promise<void> {
  const settledBytes = async (): Promise<number> => sleep(SETTLE_MS).then(() => storedBytes(store));
  const prune = () => space.json("run", "prune", "--older-than", "0s");
  // The first run also creates consumers and records daemons' credentials.
  await run();
  await settledBytes();
  await prune();
  const before = await storedBytes(store);
  for (let done = 0; done < count; done += 1) await run();
  measure(`${name}_kept`, "B", ((await settledBytes()) - before) / count);
  await prune();
  measure(`${name}_pruned`, "B", ((await settledBytes()) - before) / count);
}

async function isPruned({ runs }: WorkflowSpace): Promise<boolean> {
  await sleep(2000);
  return (await runs.list({ limit: 1 })).total === 0;
}

const diskBytes = (state: string): number =>
  globSync(join(state, "**/jetstream/**/*")).reduce(
    (sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
