/** Finds the host ports that a change needs and that the deployment does not hold yet. `check_ports` then tries them. */
import type { Checkout } from "../checkout.ts";
import { type Container, type Port, type Service, formatRows, replicasOf, writeFact } from "../docker-facts.ts";

/** The setting that chooses the host port, by the service and its own port. */
const SETTINGS: Readonly<Record<string, string>> = {
  "broker:4222": "COTAL_BROKER_PUBLISH",
  "proxy:7480": "COTAL_LOOPBACK_PORT",
  "proxy:7580": "COTAL_SERVING_PORTS",
  "proxy:7843": "COTAL_A2A_PUBLISH",
  "proxy:7880": "COTAL_A2A_PORT",
  "console:7680": "COTAL_CONSOLE_PORT",
  "triggers:7780": "COTAL_TRIGGERS_PORT",
  "auth-edge:8443": "COTAL_EXCHANGE_PUBLISH",
  "prometheus:9090": "COTAL_PROMETHEUS_PUBLISH",
};
const EVERY_ADDRESS = ["", "0.0.0.0", "::"];

/** `first` and `last` differ for a range, of which any one port will do. */
type HostPort = { readonly address: string; readonly first: number; readonly last: number; readonly protocol: string };
type Wanted = HostPort & { readonly service: string; readonly target: number };

export type NeededPort = {
  readonly service: string;
  /** A value for `docker run --publish`. */
  readonly publish: string;
  readonly setting: string | undefined;
  /** Another service of the project that publishes the same port. */
  readonly rival: string | undefined;
};

function overlaps(a: HostPort, b: HostPort): boolean {
  const sharesAddress = a.address === b.address || [a, b].some(({ address }) => EVERY_ADDRESS.includes(address));
  return sharesAddress && a.protocol === b.protocol && a.first <= b.last && b.first <= a.last;
}

function wantedBy(
  service: string,
  { host_ip: address = "", published = "", protocol = "tcp", target }: Port,
): Wanted[] {
  const [first = 0, last = first] = published.split("-").map(Number);
  // Otherwise Docker chooses a free port.
  return first > 0 ? [{ service, address, first, last, protocol, target }] : [];
}

function heldBy({ NetworkSettings }: Container): HostPort[] {
  return Object.entries(NetworkSettings?.Ports ?? {}).flatMap(([port, bindings]) =>
    (bindings ?? []).map(({ HostIp: address, HostPort: number }) => ({
      address,
      first: Number(number),
      last: Number(number),
      protocol: port.split("/")[1] ?? "tcp",
    })),
  );
}

function publishOption({ address, first, last, target, protocol }: Wanted): string {
  const host = address.includes(":") ? `[${address}]` : address;
  return `${host && `${host}:`}${first === last ? first : `${first}-${last}`}:${target}/${protocol}`;
}

/** `containers` are the project's, on the same machine. */
export function neededPorts(
  services: Readonly<Record<string, Service>>,
  containers: readonly Container[],
): NeededPort[] {
  const wanted = Object.entries(services)
    .filter(([, service]) => replicasOf(service) > 0)
    .flatMap(([name, { ports }]) => ports.flatMap((port) => wantedBy(name, port)));
  const held = containers.flatMap(heldBy);
  const single = wanted.filter(({ first, last }) => first === last);
  return wanted.flatMap((port) => {
    const { service, target } = port;
    const isRival = (other: Wanted): boolean => other.service !== service && overlaps(port, other);
    const rival = single.includes(port) ? single.find(isRival)?.service : undefined;
    if (rival === undefined && held.some((each) => overlaps(port, each))) return [];
    return [{ service, publish: publishOption(port), setting: SETTINGS[`${service}:${target}`], rival }];
  });
}

export function writeNeededPorts(checkout: Checkout, byMachine: ReadonlyMap<string, readonly NeededPort[]>): void {
  const rows = [...byMachine].flatMap(([machine, ports]) =>
    ports.map(({ service, publish, setting = "-", rival = "-" }) => [machine, service, publish, setting, rival]),
  );
  writeFact(checkout, "ports", formatRows(rows));
}
