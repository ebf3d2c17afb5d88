/**
 * A network namespace for each machine, joined by a router that can drop packets without an answer.
 *
 * The namespaces belong to a new user namespace, so they need no root and cannot reach the host's network. They have no
 * names, so the kernel removes them when their last process exits.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readlinkSync } from "node:fs";
import { execa } from "execa";
import type { Fixture } from "../../support/spaces/fixture.ts";
import { HOSTS, type HostName, ROUTE_PORT, addressOf, subnetOf } from "./topology.ts";

export type Command = readonly [file: string, args: readonly string[]];

export type Network = {
  /** Wraps a command so that it runs on the machine, and is killed if this process dies. */
  readonly on: (machine: HostName, ...command: readonly string[]) => Command;
  /** Signals every process that was started on the machine, including detached ones such as agents. */
  readonly signalAll: (machine: HostName, signal: NodeJS.Signals) => void;
  /** Drops all packets to and from the machine. */
  readonly isolateMachine: (machine: HostName) => Promise<void>;
  /** Drops only the packets between the machine's broker and the other brokers. */
  readonly isolateBroker: (machine: HostName) => Promise<void>;
  readonly heal: () => Promise<void>;
};

const NEW_NAMESPACES = ["--user", "--map-root-user", "--net"];
/** An ordinary user's `PATH` may lack the directory of `ip`. */
const env = { PATH: `${process.env["PATH"]}:/usr/sbin:/sbin` };

/** Needs Linux with user namespaces, util-linux and iproute2. */
export function canCreateNetwork(): boolean {
  return spawnSync("unshare", [...NEW_NAMESPACES, "ip", "link", "add", "type", "veth"], { env }).status === 0;
}

export async function createNetwork(fixture: Fixture): Promise<Network> {
  const router = await holdNamespace(fixture, ["unshare", NEW_NAMESPACES]);
  await execa(...inside(router, "tee", "/proc/sys/net/ipv4/ip_forward"), { input: "1" });
  const holders = new Map<HostName, number>();
  for (const machine of HOSTS) {
    const holder = await holdNamespace(fixture, inside(router, "unshare", "--net"));
    await link(router, holder, machine);
    holders.set(machine, holder);
  }

  const rules: string[] = [];
  const drop = (machine: HostName, filters: readonly string[]): Promise<void> => {
    const address = addressOf(machine);
    const added = filters.flatMap((filter) => [`from ${address} ${filter}`, `to ${address} ${filter}`]);
    rules.push(...added);
    return ip(router, ...added.map((rule) => `rule add ${rule} blackhole`));
  };
  return {
    on: (machine, ...command) => inside(holders.get(machine) ?? 0, "setpriv", "--pdeathsig", "KILL", ...command),
    signalAll: (machine, signal) => signalNamespace(holders.get(machine) ?? 0, signal),
    isolateMachine: (machine) => drop(machine, [""]),
    isolateBroker: (machine) => drop(machine, [`sport ${ROUTE_PORT}`, `dport ${ROUTE_PORT}`]),
    heal: () => ip(router, ...rules.splice(0).map((rule) => `rule del ${rule} blackhole`)),
  };
}

function namespaceOf(pid: number): string | undefined {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`);
  } catch {
    return undefined;
  }
}

/** Spares the holder. Repeats until it finds no new process, because one may have forked meanwhile. */
function signalNamespace(holder: number, signal: NodeJS.Signals): void {
  const namespace = namespaceOf(holder);
  if (namespace === undefined || namespace === namespaceOf(process.pid))
    throw new Error("the machine's network is gone");
  const done = new Set([holder]);
  for (;;) {
    const pids = readdirSync("/proc")
      .map(Number)
      .filter((pid) => !done.has(pid) && namespaceOf(pid) === namespace);
    if (pids.length === 0) return;
    for (const pid of pids) {
      done.add(pid);
      try {
        process.kill(pid, signal);
      } catch {
        // It has exited.
      }
    }
  }
}

function inside(pid: number, ...command: readonly string[]): Command {
  return ["nsenter", ["--target", String(pid), "--user", "--net", "--preserve-credentials", ...command]];
}

async function ip(pid: number, ...commands: readonly string[]): Promise<void> {
  await execa(...inside(pid, "ip", "-batch", "-"), { input: `${commands.join("\n")}\n`, env });
}

/** Keeps a new namespace alive with `cat`, which exits when this process does. Returns its process id. */
async function holdNamespace({ defer }: Fixture, [file, args]: Command): Promise<number> {
  const holder = spawn(file, [...args, "cat"], { stdio: ["pipe", "pipe", "inherit"] });
  defer(() => holder.kill());
  // The echo shows that the namespace exists.
  holder.stdin.write("\n");
  await once(holder.stdout, "readable");
  if (holder.stdout.read() === null || holder.pid === undefined) throw new Error("cannot create a network namespace");
  return holder.pid;
}

async function link(router: number, holder: number, machine: HostName): Promise<void> {
  const device = `to-${machine}`;
  const gateway = `${subnetOf(machine)}.1`;
  await ip(
    router,
    `link add name ${device} type veth peer name eth0 netns ${holder}`,
    `address add ${gateway}/24 dev ${device}`,
    `link set ${device} up`,
  );
  await ip(
    holder,
    "link set lo up",
    `address add ${addressOf(machine)}/24 dev eth0`,
    "link set eth0 up",
    `route add default via ${gateway}`,
  );
}
