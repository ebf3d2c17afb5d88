/** Starts three machines under a workload, and injects faults into them. */
import { appendFileSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Fixture } from "../../support/spaces/fixture.ts";
import { until } from "../../support/until.ts";
import { dataDirectory, initialise, installMachine } from "./deployment.ts";
import type { Fault } from "./faults.ts";
import type { History, HistoryEvent } from "./history.ts";
import { createProject } from "./laptop/project.ts";
import { type Machine, createMachine } from "./machine.ts";
import { type Network, createNetwork } from "./network.ts";
import { DAEMONS, HOSTS, type HostName, LAPTOP, MACHINES, type MachineName, SPACE } from "./topology.ts";

export type Cluster = {
  readonly root: string;
  readonly network: Network;
  readonly machines: Readonly<Record<HostName, Machine>>;
  /** Those of `machines` that are in use. */
  readonly hosts: readonly HostName[];
  readonly history: History;
  readonly record: (event: HistoryEvent) => void;
  /** The machine whose auth service last became the primary. */
  readonly primary: () => MachineName;
};

const START_LIMIT_MS = 180_000;

/** Resolves once the space is set up. `logs` gets a file for each process, and `history.jsonl`. */
export async function startCluster(fixture: Fixture, logs: string, hasLaptop: boolean): Promise<Cluster> {
  const { root } = fixture;
  mkdirSync(logs, { recursive: true });
  const network = await createNetwork(fixture);
  const history: HistoryEvent[] = [];
  const record = (event: HistoryEvent): void => {
    history.push(event);
    appendFileSync(join(logs, "history.jsonl"), `${JSON.stringify(event)}\n`);
  };
  let primary: MachineName | undefined;
  const onPrimary = (machine: HostName): void => {
    if (machine === LAPTOP) return;
    if (primary !== undefined) record({ type: "takeover", of: "primary", machine, at: Date.now() });
    primary = machine;
  };
  const create = (name: HostName): Machine =>
    createMachine(name, { root, logs, hasLaptop, network, record, onPrimary });
  const machines = { a: create("a"), b: create("b"), c: create("c"), laptop: create(LAPTOP) };
  const hosts = hasLaptop ? HOSTS : MACHINES;
  fixture.defer(() => Promise.all(hosts.map((name) => killMachine({ network, machines }, name))));

  if (hasLaptop) {
    mkdirSync(join(root, LAPTOP));
    createProject(root);
    machines.laptop.start("client");
  }
  await boot({ root, network, machines, hosts });
  const currentPrimary = (): MachineName => {
    if (primary === undefined) throw new Error("no auth service has logged that it is the primary");
    return primary;
  };
  return { root, network, machines, hosts, history, record, primary: currentPrimary };
}

async function killMachine(
  { network, machines }: Pick<Cluster, "network" | "machines">,
  name: HostName,
): Promise<void> {
  const exits = machines[name].processes.map(machines[name].kill);
  network.signalAll(name, "SIGKILL");
  await Promise.all(exits);
}

async function boot({
  root,
  network,
  machines,
  hosts,
}: Pick<Cluster, "root" | "hosts" | "network" | "machines">): Promise<void> {
  const untilReady = (scope: "broker" | "all"): Promise<void> =>
    until("the cluster has started", async () => (await unready(machines, scope)).join(", ") || true, START_LIMIT_MS);
  await initialise(root, network, "broker");
  for (const name of MACHINES) {
    installMachine(root, name);
    machines[name].start("broker");
    machines[name].start("client");
  }
  await untilReady("broker");
  await initialise(root, network, "spaces", SPACE);
  for (const name of hosts) DAEMONS[name].forEach(machines[name].start);
  await untilReady("all");
  await machines.a.run({ name: "set-up" });
}

/** Names the processes whose health checks fail. */
export async function unready(
  machines: Cluster["machines"],
  scope: "broker" | "all",
  names: readonly MachineName[] = MACHINES,
): Promise<string[]> {
  const answers = names.map((name) => machines[name].run({ name: "health", scope }).catch(String));
  return (await Promise.all(answers)).flat().map(String);
}

/** Returns the function that ends the fault. */
export async function inject(
  cluster: Cluster,
  { action, target }: Fault,
  on: MachineName,
): Promise<() => Promise<void>> {
  const { network, root } = cluster;
  const machine = cluster.machines[on];
  const victims = target === "machine" ? machine.processes : [target];
  const isFatal = action === "kill" || action === "wipe";
  const signal = (name: "SIGSTOP" | "SIGCONT"): void =>
    target === "machine" ? network.signalAll(on, name) : machine.signal(target, name);
  // The network goes first, so that a dead machine sends no resets and a frozen one no acknowledgements.
  if (target === "machine") await network.isolateMachine(on);
  else if (action === "partition") await network.isolateBroker(on);
  if (action === "freeze") signal("SIGSTOP");
  if (isFatal) await (target === "machine" ? killMachine(cluster, on) : machine.kill(target));
  return async () => {
    await network.heal();
    if (action === "freeze") signal("SIGCONT");
    for (const name of victims) {
      if (action === "wipe") rmSync(dataDirectory(root, on, name), { recursive: true, force: true });
      if (isFatal) machine.start(name);
    }
  };
}
