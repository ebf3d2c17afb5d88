/** Writes the first machine's part of a layout, as an overlay on the operator's Compose files. */
import { Document, type Node } from "yaml";
import { CLUSTER_FIELD, DESCRIPTION, FIRST_BROKER } from "../description.ts";
import { requireService } from "../docker-facts.ts";
import type { Bases } from "./bases.ts";
import type { Layout, Placed } from "./layout.ts";

export const HEADER = `# The scripts in deploy/ generate this file from ${DESCRIPTION} and your Compose files. Do not edit it.\n`;

/** `!reset` removes an inherited value, and `!override` replaces it instead of adding to it. */
function tagged(tag: "!reset" | "!override", value: unknown): Node {
  return Object.assign(new Document().createNode(value), { tag });
}

const unlessEmpty = <T extends object>(value: T): T | undefined => (Object.keys(value).length > 0 ? value : undefined);

/** Another instance of a daemon also answers to that daemon's name, under which Prometheus and the proxy look for it. */
export function networksOf(layout: Layout, { name, from, networks: added }: Placed): Record<string, object> {
  const { networks } = requireService(layout.base, from);
  const needsAlias = name !== from && from !== FIRST_BROKER;
  const entries = Object.entries(networks).map(([network, settings]) => {
    const aliases = [...(settings?.aliases ?? []), ...(needsAlias ? [from] : [])];
    return [network, { aliases: unlessEmpty(aliases) }] as const;
  });
  return Object.fromEntries([...entries, ...added.map((network) => [network, {}] as const)]);
}

export function newVolumes(layout: Layout, services: readonly Placed[]): Record<string, object> {
  const mounts = services.flatMap(({ volumes }) => volumes).filter(({ type }) => type === "volume");
  const names = mounts.map(({ source = "" }) => source).filter((name) => !(name in layout.base.volumes));
  return Object.fromEntries(names.map((name) => [name, {}]));
}

/** The brokers that deploy/cluster.yml puts on the first machine, but that run on the others. */
const movedBrokers = ({ machines, base }: Layout): string[] =>
  machines.slice(1).filter((name) => name in base.services);

function dependenciesOf(layout: Layout, { from, waitsFor }: Placed): object {
  const moved = movedBrokers(layout).filter((name) => name in requireService(layout.base, from).depends_on);
  return Object.fromEntries<object>([
    ...waitsFor.map((name) => [name, { condition: "service_healthy" }] as const),
    ...moved.map((name) => [name, tagged("!reset", null)] as const),
  ]);
}

function definitionOf(layout: Layout, bases: Bases, service: Placed): object {
  const { name, from, command, environment, labels, ports, volumes, networks, replicas } = service;
  const isCopy = name !== from;
  return {
    ...(isCopy && { extends: bases.of(from), build: tagged("!reset", null) }),
    ...(name === "keys" && { profiles: tagged("!reset", []) }),
    command,
    ...service.stop,
    environment: unlessEmpty(environment),
    labels: unlessEmpty(labels),
    networks: isCopy ? tagged("!override", networksOf(layout, service)) : unlessEmpty(networks),
    ports: ports && tagged("!override", ports),
    volumes: unlessEmpty(volumes),
    depends_on: unlessEmpty(dependenciesOf(layout, service)),
    deploy: replicas === undefined ? undefined : { replicas },
  };
}

export function overlayText(layout: Layout, bases: Bases): string {
  const own = layout.services.filter(({ machine }) => machine === FIRST_BROKER);
  const services = Object.fromEntries<object>([
    ...own.map((service) => [service.name, definitionOf(layout, bases, service)] as const),
    ...movedBrokers(layout).map((name) => [name, tagged("!reset", null)] as const),
  ]);
  const contents = {
    [CLUSTER_FIELD]: layout.description.cluster?.number,
    services,
    volumes: unlessEmpty(newVolumes(layout, own)),
  };
  return HEADER + new Document(contents, { aliasDuplicateObjects: false }).toString({ lineWidth: 0 });
}
