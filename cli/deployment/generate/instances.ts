/**
 * Lays out the instances of the daemons.
 *
 * The services of docker-compose.yml are shared: they serve every space. A space that needs more gets further services
 * beside them, so that scaling it restarts nothing, and a space that is added later is always served.
 */
import type { PlannedInstances } from "../../../launcher/container/status.ts";
import { ADDED_SPACES } from "../../../shared/identity/keys/added-spaces.ts";
import { FIRST_EXCHANGE_PORT } from "../../../shared/identity/keys/exchange-port.ts";
import { FIRST_BROKER } from "../description.ts";
import {
  Label,
  type Port,
  STATELESS_SERVICES,
  type Service,
  isManager,
  replicasOf,
  requireService,
} from "../docker-facts.ts";
import { type Layout, type Placed, publish, volume } from "./layout.ts";

const listOf = (text: string | null | undefined): string[] =>
  (text ?? "").split(",").flatMap((entry) => entry.trim() || []);

/** The spaces that the deployment starts with, in the order of their exchanges' ports. */
const listedSpaces = ({ base }: Layout): string[] => listOf(requireService(base, "spaces").environment["COTAL_SPACES"]);

/** Only one container can have such a port, unlike a range or any free port. */
const isFixed = ({ published }: Port): boolean => Number(published) > 0;

/** The number of shared instances of a service that serve the space. */
export function sharedInstances(layout: Layout, name: string, space: string): number {
  const service = requireService(layout.base, name);
  const names = [space, "*", ...(listedSpaces(layout).includes(space) ? [] : [ADDED_SPACES])];
  if (!listOf(service.environment["COTAL_SPACES"]).some((entry) => names.includes(entry))) return 0;
  const onOtherMachines = isManager(name) ? 0 : layout.machines.length - 1;
  return (layout.description.shared[name] ?? replicasOf(service)) + onOtherMachines;
}

/** How many processes of each daemon serve each space, by the daemon's job in Prometheus. */
export function plannedInstances(layout: Layout): PlannedInstances {
  const jobOf = (name: string): string => (isManager(name) ? "manager" : name);
  const shared = Object.keys(layout.base.services).filter(
    (name) => STATELESS_SERVICES.includes(name) || isManager(name),
  );
  const further = layout.services.filter(({ labels }) => Label.Space in labels);
  return Object.keys(layout.description.spaces).flatMap((space) => {
    const counts = new Map<string, number>();
    const add = (name: string, count: number): unknown =>
      counts.set(jobOf(name), (counts.get(jobOf(name)) ?? 0) + count);
    for (const name of shared) add(name, sharedInstances(layout, name, space));
    for (const { from, environment } of further) add(from, Number((environment["COTAL_SPACES"] ?? space) === space));
    return [...counts].map(([service, count]) => ({ service, space, count }));
  });
}

export function layOutInstances(layout: Layout): void {
  for (const [name, service] of Object.entries(layout.base.services)) layOutShared(layout, name, service);
  for (const [space, counts] of Object.entries(layout.description.spaces)) {
    for (const [from, count] of Object.entries(counts)) {
      const further = count - sharedInstances(layout, from, space);
      for (let number = 1; number <= further; number += 1) addForSpace(layout, from, space, number);
    }
  }
}

function layOutShared(layout: Layout, name: string, service: Service): void {
  const count = layout.description.shared[name] ?? replicasOf(service);
  const needsOwnPorts = count > 1 && service.ports.some(isFixed);
  const replicas = needsOwnPorts ? 1 : count;
  if (replicas !== replicasOf(service)) layout.place(name).replicas = replicas;
  for (let number = replicas + 1; number <= count; number += 1)
    giveOwnPorts(layout, addInstance(layout, FIRST_BROKER, `${name}-${number}`, name), service.ports);
  if (STATELESS_SERVICES.includes(name))
    for (const machine of layout.machines.slice(1)) addInstance(layout, machine, name, name);
}

export function addInstance(layout: Layout, machine: string, name: string, from: string): Placed {
  const instance = layout.place(name, { machine, from });
  instance.replicas = 1;
  instance.labels[Label.InstanceOf] = from;
  return instance;
}

function giveOwnPorts(layout: Layout, instance: Placed, ports: readonly Port[]): void {
  instance.ports = ports.map((port) => {
    if (!isFixed(port)) return port;
    return publish(
      port.host_ip,
      layout.portFor(`${instance.name}:${port.target}`, Number(port.published)),
      port.target,
    );
  });
}

function addForSpace(layout: Layout, from: string, space: string, number: number): void {
  // The first machine also runs the managers, so it gets a further instance last.
  const machine = layout.machines[isManager(from) ? 0 : number % layout.machines.length] ?? FIRST_BROKER;
  const instance = addInstance(layout, machine, `${from}-for-${space}-${number}`, from);
  instance.labels[Label.Space] = space;
  instance.ports = [];
  // The gateways share one address, as do the A2A servers, so each must accept the requests of every space.
  if (from !== "serving" && from !== "a2a") instance.environment["COTAL_SPACES"] = space;
  if (from === "auth-edge") keepOwnListeners(layout, instance, space);
  if (isManager(from)) separateManager(layout, instance, space);
}

/** An edge has the listeners that the shared edges have for its space, and no others. */
function keepOwnListeners(layout: Layout, edge: Placed, space: string): void {
  const { environment, ports } = requireService(layout.base, edge.from);
  const isFirst = listedSpaces(layout)[0] === space;
  const listenerIn = (setting: string): string | undefined =>
    listOf(environment[setting]).find((entry) => (entry.includes("=") ? entry.startsWith(`${space}=`) : isFirst));
  // An added space takes its address from its key folder instead.
  edge.environment["COTAL_AUTH_LOOPBACK"] = listenerIn("COTAL_AUTH_LOOPBACK") ?? `127.0.0.1:${FIRST_EXCHANGE_PORT}`;
  const publicListener = listenerIn("COTAL_AUTH_PUBLIC");
  for (const setting of Object.keys(environment).filter((name) => name.startsWith("COTAL_AUTH_PUBLIC")))
    if (publicListener === undefined) edge.environment[setting] = "";
  if (publicListener === undefined) return;
  edge.environment["COTAL_AUTH_PUBLIC"] = publicListener;
  const publicPorts = ports.filter(({ target }) => publicListener.endsWith(`:${target}`));
  giveOwnPorts(layout, edge, publicPorts);
}

function separateManager(layout: Layout, manager: Placed, space: string): void {
  const suffix = manager.name.slice("manager".length);
  manager.volumes.push(volume(`managed${suffix}`, "/managed"), volume(`workspace${suffix}`, "/workspace"));
  // A manager derives the exchange's port from the space's position in its own COTAL_SPACES.
  const position = listedSpaces(layout).indexOf(space);
  if (position <= 0) return;
  const { COTAL_MANAGER_EXCHANGE: pattern } = requireService(layout.base, manager.from).environment;
  const exchange = (pattern || "http://auth-edge:{port}").replace("{port}", String(FIRST_EXCHANGE_PORT + position));
  manager.environment["COTAL_MANAGER_EXCHANGE"] = exchange;
}
