/**
 * `history`: what one operation costs in a space with 10,000 stored tickets, beside 1,000, or with `--full` 100,000 beside 10,000. A
 * tenth of the tickets are runs of a published workflow. The space answers 100 real tickets, and is then filled with copies of those.
 *
 * CPU time is that of the broker, the daemons and the runners. Replies are those of the store, with one for each row of a page.
 * `BENCH_TICKETS` sets other sizes, such as `500,5000`, and `BENCH_ONLY` is a pattern for the operations to measure.
 */
import { join } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { execa } from "execa";
import { type StoreReads, countReads } from "../../support/spaces/store-reads.ts";
import { storedBytes } from "../../support/spaces/stored-work.ts";
import { pause } from "../live/jobs.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { proportionalMiB } from "../support/resident.ts";
import { sized } from "../support/rounds.ts";
import { openConsole } from "./console-client.ts";
import { type Original, originalOf, readStored, storeCopies } from "./copies.ts";
import { type Desk, startDesk, ticketMessage } from "./desk.ts";
import { costOf, cpuMsOf, repeatWork, sum } from "./meter.ts";
import { type Operation, listTasks, operationsOf } from "./operations.ts";

const SIZES = (process.env["BENCH_TICKETS"] ?? sized("1000,10000", "10000,100000")).split(",").map(Number);
const ONLY = new RegExp(process.env["BENCH_ONLY"] ?? "");
const REAL = { support: 90, flow: 10 };
const REAL_TICKETS = REAL.support + REAL.flow;
const WAITING = { requests: 2000, streams: 500 };
const ROUNDS = 7;
/** An operation that takes longer has no rounds of its own for its times. */
const SLOW_MS = 5000;
/** The delivery service sweeps every 15 seconds. */
const SWEEP_MS = 16_000;
/** A space counts as quiet below this share of a core. */
const QUIET = { share: 0.12, forMs: 2000, limitMs: 900_000 };
const AIMS: Readonly<Record<string, string>> = {
  erase_reads: "< 500",
  restart_cpu: "ratio <= 1.5",
  waiting_cpu: "<= 8",
};

/** By metric. */
type Figures = Map<string, { readonly unit: string; readonly values: number[] }>;

export async function history(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const desk = await startDesk(cleanup);
  const original = await answerRealTickets(desk);
  const fresh: Figures = new Map();
  await measureRestart(desk, fresh);
  const total = Math.max(...SIZES) / REAL_TICKETS;
  const bySize: Figures[] = [];
  for (const [index, size] of SIZES.entries()) {
    const [first, end] = [(SIZES[index - 1] ?? REAL_TICKETS) / REAL_TICKETS, size / REAL_TICKETS];
    console.error(`Copying tickets until there are ${size}.`);
    await desk.cotal("down");
    await storeCopies(desk.state, original, { first, end, total });
    bySize.push(await measureSize(desk, end));
  }
  const [largest, smaller] = bySize.toReversed();
  if (ONLY.test("waiting")) await measureWaiting(desk, largest);

  for (const [metric, { unit, values }] of largest) {
    const isRestart = metric.startsWith("restart_");
    const bare = (isRestart ? fresh : smaller)?.get(metric)?.values;
    const note = bare && `bare: ${isRestart ? REAL_TICKETS : SIZES.at(-2)} tickets`;
    const about: Metric = { metric, unit, note, aim: AIMS[metric] };
    report(benchLine("history", about, values, bare), about);
  }
}

function record(figures: Figures, metric: string, unit: string, ...values: number[]): void {
  figures.set(metric, { unit, values });
  console.error(`${metric}: ${values.map((value) => Number(value.toPrecision(4))).join(", ")} ${unit}`);
}

/** An earlier release may lack an operation, or be too slow for it. The others are still measured. */
function noteFailure(name: string, error: Error): void {
  console.error(`${name} has failed: ${error.message}`);
  process.exitCode = 1;
}

async function answerRealTickets(desk: Desk): Promise<Original> {
  await using cleanup = new AsyncDisposableStack();
  const { nc } = cleanup.adopt(await desk.openStore(), (store) => store.close());
  await Promise.all([desk.ticket("support"), desk.ticket("flow")]);
  await untilQuiet(desk);
  const before = await readStored(nc);
  await Promise.all([repeatWork(REAL.support, desk.ticket), repeatWork(REAL.flow, () => desk.ticket("flow"), 1)]);
  // A finished run's retirement waits some seconds without using the processor. Each copy of it would have to be resumed.
  await pause(SWEEP_MS);
  await untilQuiet(desk);
  return originalOf(before, await readStored(nc));
}

async function untilQuiet(desk: Desk): Promise<void> {
  for (let waitedMs = 0; waitedMs < QUIET.limitMs; waitedMs += QUIET.forMs) {
    if ((await costOf(desk.processes(), () => pause(QUIET.forMs))).cpuMs < QUIET.share * QUIET.forMs) return;
  }
  console.error("The space is still busy, which adds to the following figures.");
}

/** From a start until the space has answered a ticket and is quiet. Before it, the delivery service can save its position. */
async function measureRestart(desk: Desk, figures: Figures): Promise<void> {
  if (!ONLY.test("restart")) return;
  await pause(SWEEP_MS);
  await desk.cotal("down");
  await desk.upAgain();
  await untilQuiet(desk);
  const processes = desk.processes();
  record(figures, "restart_cpu", "ms", sum(Object.values(processes).map(cpuMsOf)));
  for (const name of ["broker", "delivery", "workflow", "auth", "provisioner"])
    record(figures, `restart_${name}_cpu`, "ms", cpuMsOf(processes[name]));
}

async function measureSize(desk: Desk, copies: number): Promise<Figures> {
  const figures: Figures = new Map();
  await desk.upAgain();
  await untilQuiet(desk);
  // This start indexes the copies, as the first one after an upgrade or a restore does.
  record(figures, "first_start_cpu", "ms", sum(Object.values(desk.processes()).map(cpuMsOf)));
  await measureRestart(desk, figures);

  await using cleanup = new AsyncDisposableStack();
  const { nc } = cleanup.adopt(await desk.openStore(), (store) => store.close());
  const stored = { support: copies * REAL.support, flow: copies * REAL.flow };
  const first = await costOf(desk.processes(), listTasks(desk, "support", stored.support));
  record(figures, "first_list_tasks_cpu", "ms", first.cpuMs);
  for (const [name, operation] of Object.entries(operationsOf(desk, await openConsole(cleanup, desk), stored)))
    if (ONLY.test(name)) await measure(desk, nc, figures, name, operation).catch((error) => noteFailure(name, error));

  record(figures, "stored", "MB", (await storedBytes(nc)) / 1e6);
  const { stdout } = await execa("du", ["--summarize", "--block-size=1", join(desk.state, "broker", "store")]);
  record(figures, "disk", "MB", Number.parseInt(stdout, 10) / 1e6);
  const processes = desk.processes();
  record(figures, "memory", "MiB", sum(Object.values(processes).map(proportionalMiB)));
  for (const name of ["broker", "delivery"]) record(figures, `${name}_memory`, "MiB", proportionalMiB(processes[name]));
  return figures;
}

/** Counting slows the broker, so the first two rounds count, and the others measure times. */
async function measure(desk: Desk, store: NatsConnection, figures: Figures, name: string, operation: Operation) {
  const processes = desk.processes();
  const counts: StoreReads[] = [];
  const countOnce = async () => {
    const work = await operation();
    return costOf(processes, async () => counts.push(await countReads(store, work)));
  };
  // The first call may have to catch up with the copies.
  const [first, second] = [await countOnce(), await countOnce()];
  const timeOnce = async () => costOf(processes, await operation());
  const costs = second.ms > SLOW_MS ? [second] : await repeatWork(ROUNDS, timeOnce, 1);
  record(figures, `${name}_first_cpu`, "ms", first.cpuMs);
  record(figures, `${name}_cpu`, "ms", ...costs.map(({ cpuMs }) => cpuMs));
  record(figures, `${name}_time`, "ms", ...costs.map(({ ms }) => ms));
  for (const count of ["reads", "replies"] as const)
    record(figures, `${name}_${count}`, count, Math.min(...counts.map((each) => each[count])));
}

/** The requests are for a role that has no holder online. */
async function measureWaiting(desk: Desk, figures: Figures): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const shareOfCore = async (ms: number): Promise<number> => {
    const cost = await costOf(desk.processes(), () => pause(ms));
    console.error(JSON.stringify(cost.cpuMsByProcess));
    return (100 * cost.cpuMs) / cost.ms;
  };
  record(figures, "idle_cpu", "% core", await shareOfCore(SWEEP_MS));
  const configuration = { returnImmediately: true };
  const send = () => desk.call("unattended", "SendMessage", { message: ticketMessage(), configuration });
  const tasks = await repeatWork(WAITING.requests, send);
  const streams = [];
  for (const { id } of tasks.slice(-WAITING.streams)) {
    const stream = await desk.post("unattended", "SubscribeToTask", { id });
    cleanup.defer(() => void stream.destroy());
    if (stream.headers["content-type"]?.includes("event-stream") !== true) throw new Error("a stream was refused");
    streams.push(stream.resume());
  }
  await pause(SWEEP_MS);
  record(figures, "waiting_cpu", "% core", await shareOfCore(2 * SWEEP_MS));
  if (streams.some((stream) => stream.closed)) throw new Error("a stream has ended");
  const { nc } = cleanup.adopt(await desk.openStore(), (store) => store.close());
  await measure(desk, nc, figures, "list_waiting_tasks", async () => listTasks(desk, "unattended", WAITING.requests));
}
