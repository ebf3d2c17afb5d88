/** Compares each machine's containers with its Compose files, and writes the plan of a rollout. */
import { statSync } from "node:fs";
import type { Checkout } from "../checkout.ts";
import { BROKERS, FIRST_BROKER } from "../description.ts";
import {
  type Container,
  Label,
  type Service,
  formatRows,
  parseContainers,
  parseRows,
  readFact,
  readProject,
  replicasOf,
  serviceOf,
  writeFact,
} from "../docker-facts.ts";
import { type Instance, type Unit, planApplicationSteps, planRollout, planStopFirst } from "./plan.ts";
import { type NeededPort, neededPorts, writeNeededPorts } from "./ports.ts";

/** The services that the brokers need in order to start. */
const BROKER_KINDS = ["trust", "renewer", "keys", FIRST_BROKER];

const kindOf = (name: string, labels: Readonly<Record<string, string>>): string =>
  BROKERS.some((broker) => broker === name) ? FIRST_BROKER : (labels[Label.InstanceOf] ?? name);

function stateOf({ RestartCount, State: { Status, ExitCode, Health } }: Container): Instance["state"] {
  const hasJustCrashed = Health?.Status === "starting" && RestartCount > 0;
  if (Status === "running") return Health?.Status === "unhealthy" || hasJustCrashed ? "unhealthy" : "healthy";
  return Status === "exited" && ExitCode === 0 ? "finished" : "stopped";
}

/** Files in a mounted folder, such as personas, are read at each use. Only certificates are read once. */
function hasNewerFiles(checkout: Checkout, kind: string, { Mounts, State }: Container): boolean {
  const paths = Mounts.flatMap(({ Type, Source }) => (Type === "bind" && checkout.fromHostPath(Source)) || []);
  const readsFolders = kind === FIRST_BROKER || kind === "keys";
  const certificates = (path: string): string[] => checkout.filesAt(path).filter((file) => file.endsWith(".pem"));
  return [...paths, ...(readsFolders ? paths.flatMap(certificates) : [])].some((path) => {
    const found = statSync(checkout.path(path), { throwIfNoEntry: false });
    return found?.isFile() === true && found.mtimeMs > Date.parse(State.StartedAt);
  });
}

const hasAnonymousVolume = ({ volumes }: Service, { Mounts }: Container): boolean =>
  Mounts.some(
    ({ Type, Destination }) =>
      Type === "volume" && !volumes.some(({ source, target }) => source !== undefined && target === Destination),
  );

type Selectable = Unit & { readonly space: string | undefined; readonly isApplicationStep: boolean };

function unitsOn(checkout: Checkout, machine: string): Selectable[] {
  const lookup = (name: string): Map<string | undefined, string | undefined> =>
    new Map(parseRows(readFact(checkout, `${machine}.${name}`)).map(([key, value]) => [key, value]));
  const [hashes, imageIds] = [lookup("hashes"), lookup("images")];
  const { name: project, services } = readProject(checkout, `${machine}.json`);
  const containers = parseContainers(readFact(checkout, `${machine}.containers`));
  const generated = containers.filter(({ Config }) => Label.InstanceOf in Config.Labels).map(serviceOf);
  return [...new Set([...Object.keys(services), ...generated])].map((name) => {
    const service = services[name];
    const own = containers.filter((container) => serviceOf(container) === name);
    const labels = service?.labels ?? own[0]?.Config.Labels ?? {};
    const kind = kindOf(name, labels);
    const outdated = (container: Container): Instance["outdated"] => {
      const hasImage = container.Image === imageIds.get(service?.image ?? `${project}-${name}`);
      if (!hasImage || container.Config.Labels[Label.ConfigHash] !== hashes.get(name)) return "definition";
      // On the other machines, a digest of the files is part of the definition.
      return machine === FIRST_BROKER && hasNewerFiles(checkout, kind, container) ? "files" : undefined;
    };
    return {
      machine,
      service: name,
      kind,
      space: labels[Label.Space],
      isApplicationStep: Label.ApplicationStep in labels,
      replicas: service === undefined ? 0 : replicasOf(service),
      runsOnce: Object.values(services).some(
        ({ depends_on: needs }) => needs[name]?.condition === "service_completed_successfully",
      ),
      hasAnonymousVolume: service !== undefined && own.some((container) => hasAnonymousVolume(service, container)),
      instances: own.map((container) => ({
        id: container.Id,
        state: stateOf(container),
        outdated: outdated(container),
        isCompatible: container.Config.Labels[Label.Compatibility] === labels[Label.Compatibility],
      })),
    };
  });
}

/** The arguments are nothing, `backwards` or `stop-first` for every service, `brokers`, `space NAME`, or `daemons NAME=COUNT...`. */
function selector([scope, ...names]: readonly string[]): (unit: Selectable) => boolean {
  if (scope === "brokers") return ({ kind }) => BROKER_KINDS.includes(kind);
  if (scope === "space") return ({ space }) => space === names[0];
  if (scope === "daemons") return ({ kind }) => names.some((name) => name.startsWith(`${kind}=`));
  return () => true;
}

function portsOn(checkout: Checkout, machine: string, units: readonly Unit[]): NeededPort[] {
  const { services } = readProject(checkout, `${machine}.json`);
  const needed = neededPorts(services, parseContainers(readFact(checkout, `${machine}.containers`)));
  return needed.filter(({ service }) => units.some((unit) => unit.machine === machine && unit.service === service));
}

export function writePlan(checkout: Checkout, args: readonly string[]): void {
  const machines = parseRows(readFact(checkout, "machine-names")).flat();
  const selected = machines.flatMap((machine) => unitsOn(checkout, machine)).filter(selector(args));
  // A team file is applied when the daemons run, and only when the operator asks for it.
  const units = selected.filter(({ isApplicationStep }) => !isApplicationStep);
  const steps = selected.filter(({ isApplicationStep }) => isApplicationStep);
  const [scope] = args;
  const actions =
    scope === "stop-first" ? planStopFirst(units) : planRollout(units, { backwards: scope === "backwards" });
  const rows = [...actions, ...planApplicationSteps(steps)].map((action) =>
    action.filter((field) => field !== undefined),
  );
  writeFact(checkout, "plan", formatRows(rows));
  writeNeededPorts(checkout, new Map(machines.map((machine) => [machine, portsOn(checkout, machine, units)])));
}
