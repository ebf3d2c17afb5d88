/**
 * Writes the Compose file of the second or third machine, and lists the files that its services mount.
 *
 * Those machines have no checkout and no `.env`, so the file has every value. It never has a manager's secrets.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { stringify } from "yaml";
import type { Checkout } from "../checkout.ts";
import { Label, type Mount, type Port, requireService } from "../docker-facts.ts";
import { isEveryAddress } from "./brokers.ts";
import type { Layout, Placed } from "./layout.ts";
import { HEADER, networksOf, newVolumes } from "./overlay.ts";

export type MachineFiles = {
  readonly compose: string;
  /** Paths in the checkout. */
  readonly mounted: readonly string[];
};

/** Where deploy/rollout.sh puts the mounted files. */
const folderOnMachine = ({ base }: Layout): string => `/var/lib/cotal/${base.name}`;

function mountsOf(layout: Layout, placed: Placed): Mount[] {
  const { volumes, configs } = requireService(layout.base, placed.from);
  const files = configs.map(({ source, target = `/${source}` }) => ({
    type: "bind",
    source: layout.base.configs[source]?.file,
    target,
    read_only: true,
  }));
  return [...new Map([...volumes, ...files, ...placed.volumes].map((mount) => [mount.target, mount])).values()];
}

/** A path outside the checkout is not copied, and must exist on each machine. */
const pathInCheckout = (checkout: Checkout, { type, source = "" }: Mount): string | undefined =>
  type === "bind" ? checkout.fromHostPath(source) : undefined;

function digestOf(checkout: Checkout, paths: readonly string[]): string {
  const hash = createHash("sha256");
  for (const file of paths.flatMap((path) => checkout.filesAt(path))) hash.update(readFileSync(checkout.path(file)));
  return hash.digest("hex");
}

/** Replaces an address of the first machine with the machine's own. */
function portsOn(layout: Layout, placed: Placed): Port[] {
  const ports = layout.portsOf(placed).map((port) => {
    const existsEverywhere = isEveryAddress(port.host_ip) || port.host_ip === "127.0.0.1";
    return existsEverywhere ? port : { ...port, host_ip: layout.addressOf(placed.machine) };
  });
  return [...new Map(ports.map((port) => [JSON.stringify(port), port])).values()];
}

function definitionOf(checkout: Checkout, layout: Layout, placed: Placed): object {
  const base = requireService(layout.base, placed.from);
  const { build: _build, configs: _configs, depends_on: _needs, profiles: _profiles, scale: _scale, ...kept } = base;
  const mounts = mountsOf(layout, placed);
  const copied = mounts.flatMap((mount) => pathInCheckout(checkout, mount) ?? []);
  return {
    ...kept,
    ...placed.stop,
    pull_policy: "never",
    command: placed.command ?? base.command,
    environment: { ...base.environment, ...placed.environment },
    labels: { ...base.labels, ...placed.labels, [Label.Files]: digestOf(checkout, copied) },
    networks: networksOf(layout, placed),
    ports: portsOn(layout, placed),
    deploy: { ...base.deploy, replicas: 1 },
    volumes: mounts.map((mount) => {
      const path = pathInCheckout(checkout, mount);
      return path === undefined ? mount : { ...mount, source: `${folderOnMachine(layout)}/${path}` };
    }),
  };
}

export function machineFiles(checkout: Checkout, layout: Layout, machine: string): MachineFiles {
  const { name, networks, volumes } = layout.base;
  const own = layout.services.filter((service) => service.machine === machine);
  const services = Object.fromEntries(own.map((placed) => [placed.name, definitionOf(checkout, layout, placed)]));
  const mounts = own.flatMap((placed) => mountsOf(layout, placed));
  const used = Object.entries(volumes).filter(([volume]) => mounts.some(({ source }) => source === volume));
  const contents = { name, services, networks, volumes: { ...Object.fromEntries(used), ...newVolumes(layout, own) } };
  return {
    compose: HEADER + stringify(contents, { lineWidth: 0, aliasDuplicateObjects: false }),
    mounted: [...new Set(mounts.flatMap((mount) => pathInCheckout(checkout, mount) ?? []))],
  };
}
