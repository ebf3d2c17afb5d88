/** One fault test: starts a cluster, takes it through faults under load, reads everything back and checks the history. */
import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createFixture } from "../../support/spaces/fixture.ts";
import { until } from "../../support/until.ts";
import { type Violation, checkHistory, missingProgress } from "./checker.ts";
import { type Cluster, inject, startCluster, unready } from "./cluster.ts";
import { type Fault, faultName } from "./faults.ts";
import { type History, faultPeriods, operationsOf } from "./history.ts";
import { turnGate } from "./laptop/project.ts";
import { spanOf, stalledWork, steadyMs, unfinishedWork } from "./progress.ts";
import { reportOf } from "./report.ts";
import { LAPTOP, MACHINES, type MachineName } from "./topology.ts";

export type TrialOptions = {
  readonly faults?: readonly Fault[];
  /** Adds the everyday clients, managed agents and `cotal do`, and slows the other work down. */
  readonly hasLaptop?: boolean;
  /** Gives the consumers of every inbox one replica. */
  readonly hasOneReplica?: boolean;
  /** How long the workload runs before the first fault, once every kind of work has moved. */
  readonly calmMs?: number;
  /** Limits each client's requests of each kind, so that a slow machine builds no backlog. Not for use with faults. */
  readonly maxRequests?: number;
  /** How long to wait for progress or recovery. The default only stops a wait that would never end. */
  readonly limitMs?: number;
  /** Where to keep the logs. By default they are kept only after a failure. */
  readonly logs?: string | undefined;
  /** Runs once the work has finished, before it is read back. */
  readonly beforeReadBack?: (cluster: Cluster) => Promise<unknown>;
};

export type Trial = { readonly history: History; readonly violations: readonly Violation[] };

export const DEFAULT_LIMIT_MS = 180_000;
/** Not in the temporary directory, which the test runner removes. */
const LOGS = join(import.meta.dirname, "..", "..", "..", "node_modules", ".cache", "cotal-faults");
const POLL_MS = 1000;
/** One lucky success is not progress, so a fault stays until all requests of this long a time have succeeded. */
const STEADY_MS = 10_000;

export const newLogDirectory = (): string => join(LOGS, randomUUID());

const print = (text: string): void => console.error(`${new Date().toISOString()} ${text}`);

export async function runTrial(options: TrialOptions): Promise<Trial> {
  const logs = options.logs ?? newLogDirectory();
  print(`Logs are in ${logs}`);
  const fixture = createFixture();
  try {
    const cluster = await startCluster(fixture, logs, options.hasLaptop === true);
    const unfinished = await exercise(cluster, options);
    await options.beforeReadBack?.(cluster);
    await readBack(cluster);
    const { history } = cluster;
    const violations = checkHistory(history, options.hasOneReplica);
    for (const id of unfinished) violations.push({ rule: "no-progress", detail: `${id} never finished` });
    console.error(reportOf(history));
    await fixture.stop();
    if (violations.length === 0 && options.logs === undefined) rmSync(logs, { recursive: true });
    return { history, violations };
  } finally {
    await fixture.stop();
  }
}

/** Returns the work that is still unfinished at the end. */
async function exercise(cluster: Cluster, options: TrialOptions): Promise<string[]> {
  const { faults = [], calmMs = 0, limitMs = DEFAULT_LIMIT_MS } = options;
  const { history, machines, hosts } = cluster;
  if (options.hasOneReplica === true) await machines.a.run({ name: "one-replica" });
  // All clients join the channel before any posts to it.
  await Promise.all(hosts.map((name) => machines[name].run({ name: "connect" })));
  const stalled = await waitUntilWorking(cluster, limitMs, options.maxRequests);
  if (stalled.length > 0) throw new Error(`the cluster does not work even without a fault: ${stalled.join(", ")}`);
  await sleep(calmMs);
  for (const fault of faults) {
    const hasRecovered = await runFault(cluster, fault, limitMs);
    if (!hasRecovered) break;
  }
  await Promise.all(hosts.map((name) => machines[name].run({ name: "stop-work" })));
  const span = { from: Infinity, to: Infinity };
  return waitForNone("Finished", limitMs, () => unfinishedWork(operationsOf(history), faultPeriods(history), span));
}

/** Leaves the fault in place until all work has moved. Returns whether the cluster recovered afterwards. */
async function runFault(cluster: Cluster, fault: Fault, limitMs: number): Promise<boolean> {
  const { history, record } = cluster;
  const machine = await machineOf(cluster, fault, limitMs);
  if (cluster.hosts.includes(LAPTOP)) await cluster.machines.laptop.run({ name: "avoid-broker", machine });
  print(`Fault ${faultPeriods(history).length + 1}: ${faultName(fault)} (${machine})`);
  record({ type: "fault", fault, machine, at: Date.now() });
  const heal = await inject(cluster, fault, machine);
  turnGate(cluster.root).open();

  await waitForNone("Progress", limitMs, () => reasonsToHold(history));
  record({ type: "healed", machine, at: Date.now() });
  await heal();
  const missing = await waitUntilWorking(cluster, limitMs);
  if (missing.length === 0) record({ type: "recovered", machine, at: Date.now() });
  return missing.length === 0;
}

async function machineOf({ root, primary }: Cluster, { on }: Fault, limitMs: number): Promise<MachineName> {
  if (on !== "task") return on === "primary" ? primary() : on;
  const gate = turnGate(root);
  gate.close();
  await until("a coder is in its turn", () => gate.holder() !== undefined, limitMs);
  return gate.holder()!;
}

function reasonsToHold(history: History): string[] {
  const operations = operationsOf(history);
  const periods = faultPeriods(history);
  const current = periods.at(-1);
  if (current === undefined) return [];
  const missing = missingProgress(operations, periods, current);
  if (steadyMs(operations, spanOf(current)) < STEADY_MS) missing.push("a time without failures");
  return missing;
}

/** Waits until every machine has passed its health checks, and every kind of work has moved for every client. */
function waitUntilWorking(
  { machines, hosts, history }: Cluster,
  limitMs: number,
  maxRequests?: number,
): Promise<string[]> {
  const span = { from: Date.now(), to: Infinity };
  const unchecked = new Set(MACHINES);
  return waitForNone("Working", limitMs, async () => {
    // A client that was restarted needs this again. One that is down is reported by its health check.
    await Promise.allSettled(hosts.map((name) => machines[name].run({ name: "start-work", maxRequests })));
    const missing = stalledWork(operationsOf(history), span);
    for (const name of unchecked) {
      const failing = await unready(machines, "all", [name]);
      if (failing.length === 0) unchecked.delete(name);
      missing.push(...failing);
    }
    return missing;
  });
}

/** Polls until nothing is missing or the time is up, and returns what is missing then. */
async function waitForNone(goal: string, limitMs: number, find: () => string[] | Promise<string[]>): Promise<string[]> {
  const start = Date.now();
  let missing = await find();
  let last = missing;
  while (missing.length > 0 && Date.now() - start < limitMs) {
    await sleep(POLL_MS);
    last = missing;
    missing = await find();
  }
  const detail = missing.length === 0 ? `last was ${last[0] ?? "nothing"}` : `MISSING ${missing.join(", ")}`;
  print(`  ${goal}: ${Math.round((Date.now() - start) / 1000)} s, ${detail}`);
  return missing;
}

async function readBack({ history, machines, hosts }: Cluster): Promise<void> {
  const acknowledged = operationsOf(history).flatMap(({ id, kind, machine, acknowledged: event }) =>
    event === undefined ? [] : [{ id, kind, machine, ref: event.ref }],
  );
  const jobs = hosts.map(async (name) => {
    await machines[name].run({ name: "read-back", items: acknowledged.filter(({ machine }) => machine === name) });
  });
  await Promise.all(jobs);
  // This also waits for the last of their output.
  await Promise.all(hosts.map((name) => machines[name].kill("client")));
}
