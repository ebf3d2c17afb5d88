/** The machines of a test cluster. Each cluster has its own network, so addresses and ports are fixed. */
import type { DaemonName } from "../../../shared/identity/keys/daemons.ts";

export const MACHINES = ["a", "b", "c"] as const;
export type MachineName = (typeof MACHINES)[number];

/** A user's own machine, with the everyday clients. It has no broker, and never has a fault. */
export const LAPTOP = "laptop";
export const HOSTS = [...MACHINES, LAPTOP] as const;
export type HostName = (typeof HOSTS)[number];

/** `client` is the users' program, which both requests work and serves it. */
export type ProcessName = DaemonName | "broker" | "client";

/** Two of each daemon. Every machine has an auth service, so that its clients need no load balancer to sign in. */
export const DAEMONS: Readonly<Record<HostName, readonly DaemonName[]>> = {
  a: ["auth", "provisioner", "delivery", "workflow"],
  b: ["auth", "provisioner", "serving", "manager"],
  c: ["auth", "delivery", "workflow", "serving", "manager"],
  laptop: ["auth"],
};

export const SPACE = "main";
export const ROUTE_PORT = 6222;

export const subnetOf = (machine: HostName): string => `10.0.${HOSTS.indexOf(machine) + 1}`;
export const addressOf = (machine: HostName): string => `${subnetOf(machine)}.2`;
export const brokerUrl = (machine: MachineName): string => `nats://${addressOf(machine)}:4222`;
export const healthPort = (machine: HostName, daemon: DaemonName): number => 9400 + DAEMONS[machine].indexOf(daemon);

export const machinesExcept = (machine?: HostName): MachineName[] => MACHINES.filter((each) => each !== machine);
export const machinesWith = (daemon: DaemonName): MachineName[] =>
  MACHINES.filter((machine) => DAEMONS[machine].includes(daemon));

export const SERVERS = MACHINES.map(brokerUrl);
export const GATEWAYS = machinesWith("serving").map((machine) => `http://${addressOf(machine)}:7580`);
