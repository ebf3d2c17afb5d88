/** The services that a description adds or changes, on every machine, before they are written as Compose files. */
import { BROKERS, type Description, FIRST_BROKER, GENERATED } from "../description.ts";
import { type Mount, type Port, type Project, requireService } from "../docker-facts.ts";

/** The differences from the service `from`. */
export type Change = {
  command?: readonly string[];
  environment: Record<string, string>;
  labels: Record<string, string>;
  /** Replaces all published ports. */
  ports?: readonly Port[];
  /** Each replaces a mount with the same target. */
  volumes: Mount[];
  /** Further networks. */
  networks: string[];
  /** Further services that must be healthy first. */
  waitsFor: string[];
  replicas?: number;
  stop?: { readonly stop_signal: string; readonly stop_grace_period: string };
};

/** `from` is a service of the operator's Compose files. If it is `name`, that service itself is changed. */
export type Placed = { readonly machine: string; readonly name: string; readonly from: string } & Change;

export const volume = (source: string, target: string): Mount => ({ type: "volume", source, target });

/** Mounts a path of the checkout, read-only. */
export const bind = (path: string, target: string): Mount => ({
  type: "bind",
  source: `./${path}`,
  target,
  read_only: true,
});

export const publish = (address: string | undefined, port: number, target = port): Port => ({
  host_ip: address,
  published: String(port),
  target,
});

export class Layout {
  readonly description: Description;
  /** The operator's Compose files, without the generated one. */
  readonly base: Project;
  readonly services: Placed[] = [];
  /** The text of each generated file that a service mounts, by its path in the checkout. */
  readonly files = new Map<string, string>();
  /** The part of the description's ports that is in use. */
  readonly ports: Record<string, number> = {};

  constructor(description: Description, base: Project) {
    this.description = description;
    this.base = base;
  }

  get machines(): readonly string[] {
    return this.description.cluster?.machines === undefined ? [FIRST_BROKER] : BROKERS;
  }

  /** Each cluster has its own folder, so that a growth changes no file of the brokers that are still in use. */
  get folder(): string {
    return `${GENERATED.folder}/cluster-${this.description.cluster?.number ?? 0}`;
  }

  /** Returns `undefined` in a deployment on one machine. */
  addressOf(machine: string): string | undefined {
    return this.description.cluster?.machines?.[this.machines.indexOf(machine)]?.address;
  }

  /** Returns the service to change, which it adds at the first call. */
  place(name: string, { machine = FIRST_BROKER as string, from = name } = {}): Placed {
    const found = this.services.find((service) => service.name === name && service.machine === machine);
    if (found !== undefined) return found;
    const placed = { machine, name, from, environment: {}, labels: {}, volumes: [], networks: [], waitsFor: [] };
    this.services.push(placed);
    return placed;
  }

  portsOf({ from, ports }: Placed): readonly Port[] {
    return ports ?? requireService(this.base, from).ports;
  }

  /** Returns the port that `purpose` had before, or else the first unused one from `lowest` on. */
  portFor(purpose: string, lowest: number): number {
    const published = Object.values(this.base.services).flatMap(({ ports }) => ports.map((port) => port.published));
    const used = new Set([...published.map(Number), ...Object.values({ ...this.description.ports, ...this.ports })]);
    let unused = lowest;
    while (used.has(unused)) unused += 1;
    return (this.ports[purpose] ??= this.description.ports[purpose] ?? unused);
  }
}
