/**
 * Decides which containers to start and replace, and in which order. `deploy/rollout.sh` takes the actions.
 *
 * Invariants
 * 1. A running container whose image, settings and mounted files are current is left alone.
 * 2. Except in `planStopFirst`, healthy containers are replaced one at a time, and each replacement must be healthy before
 *    the next begins.
 * 3. A healthy broker of a cluster is stopped only while every replica is current.
 * 4. The plan depends only on what runs now, so an interrupted rollout continues where it stopped.
 */
import { FIRST_BROKER } from "../description.ts";
import { STATELESS_SERVICES, isManager } from "../docker-facts.ts";

export type Instance = {
  readonly id: string;
  /** `finished` is a container that has exited with code 0. */
  readonly state: "healthy" | "unhealthy" | "stopped" | "finished";
  /** `files` means that only a mounted file has changed since it started. */
  readonly outdated: "definition" | "files" | undefined;
  /** False if it must not run beside an instance of the new definition. */
  readonly isCompatible: boolean;
};

/** One Compose service on one machine. */
export type Unit = {
  readonly machine: string;
  readonly service: string;
  /** The service of docker-compose.yml of which it is an instance, or else its own name. */
  readonly kind: string;
  /** 0 for a generated service that is no longer wanted. */
  readonly replicas: number;
  readonly runsOnce: boolean;
  /** Only Compose itself can hand an anonymous volume to the next container. */
  readonly hasAnonymousVolume: boolean;
  readonly instances: readonly Instance[];
};

type Verb =
  | "stop"
  | "remove"
  | "create"
  | "start"
  | "wait"
  | "run"
  | "recreate"
  | "start-substitute"
  | "stop-substitute"
  | "wait-for-replicas"
  | "report-replaced"
  | "advise-restart";
export type Action = readonly [verb: Verb, machine: string, service: string, container?: string];

const act = (verb: Verb, { machine, service }: Unit): Action => [verb, machine, service];
const remove = ({ machine, service }: Unit, { id }: Instance): Action => ["remove", machine, service, id];
const isOutdated = ({ outdated }: Instance): boolean => outdated !== undefined;
const isRunning = ({ state }: Instance): boolean => state === "healthy" || state === "unhealthy";
const needsRolling = (instance: Instance): boolean => isOutdated(instance) && instance.state === "healthy";

/** Each needs those before it. */
const FOUNDATION = ["renewer", "keys", FIRST_BROKER, "spaces"];

/** Managers come before the workflow hosts, because a newer workflow may use a newer command. */
function rank({ kind }: Unit): number {
  if (isManager(kind)) return STATELESS_SERVICES.indexOf("workflow") - 0.5;
  return STATELESS_SERVICES.includes(kind) ? STATELESS_SERVICES.indexOf(kind) : STATELESS_SERVICES.length;
}

/** A rollback replaces the daemons `backwards`, so that none is newer than those that it calls. */
export function planRollout(units: readonly Unit[], { backwards = false } = {}): Action[] {
  const wanted = units.filter(({ replicas }) => replicas > 0);
  const others = wanted.filter(({ kind }) => !FOUNDATION.includes(kind));
  const stages = [
    others.filter(({ runsOnce }) => runsOnce),
    ...FOUNDATION.map((name) => wanted.filter(({ kind }) => kind === name)),
    others.filter(({ runsOnce }) => !runsOnce).toSorted((a, b) => (backwards ? rank(b) - rank(a) : rank(a) - rank(b))),
  ];
  const unwanted = units.filter(({ replicas }) => replicas === 0);
  return [
    ...unwanted.flatMap((unit) => unit.instances.map((each) => remove(unit, each))),
    ...stages.flatMap(planStage),
  ];
}

/** Stops every outdated container but the brokers, callers first, before anything starts. */
export function planStopFirst(units: readonly Unit[]): Action[] {
  const mustStop = ({ kind }: Unit, instance: Instance): boolean =>
    kind !== FIRST_BROKER && instance.outdated === "definition" && instance.state !== "finished";
  const stops = units
    .toSorted((a, b) => rank(b) - rank(a))
    .flatMap((unit) =>
      unit.instances
        .filter((instance) => mustStop(unit, instance))
        .map(({ id }): Action => ["stop", unit.machine, unit.service, id]),
    );
  const stopped = units.map((unit): Unit => {
    const afterStop = (instance: Instance): Instance =>
      mustStop(unit, instance) ? { ...instance, state: "stopped" } : instance;
    return { ...unit, instances: unit.instances.map(afterStop) };
  });
  return [...stops, ...planRollout(stopped)];
}

/**
 * Replaces the outdated containers that apply a team file, without running them. If the next `docker compose up` had to replace
 * them, it would also stop every program that depends on them, until they had run.
 */
export const planApplicationSteps = (steps: readonly Unit[]): Action[] =>
  steps.flatMap((unit) => {
    const stale = unit.instances.filter((instance) => instance.outdated === "definition" && !isRunning(instance));
    return stale.length === 0 ? [] : [...stale.map((instance) => remove(unit, instance)), act("create", unit)];
  });

/** What is not running starts together, because none of a stage's services may be healthy without the others. */
function planStage(units: readonly Unit[]): Action[] {
  if (units.some(({ runsOnce }) => runsOnce)) return units.flatMap(runOnce);
  const kinds = [...new Set(units.map(({ kind }) => kind))].map((name) => units.filter(({ kind }) => kind === name));
  return [...units.flatMap(startMissing), ...kinds.flatMap(rollKind), ...units.map((unit) => act("wait", unit))];
}

function runOnce(unit: Unit): Action[] {
  const isDone = unit.instances.some((instance) => instance.state === "finished" && !isOutdated(instance));
  return isDone ? [] : [...unit.instances.map((instance) => remove(unit, instance)), act("run", unit)];
}

function startMissing(unit: Unit): Action[] {
  const useless = unit.instances.filter((instance) => isOutdated(instance) && !needsRolling(instance));
  if (useless.length > 0 && unit.hasAnonymousVolume) return [act("recreate", unit)];
  const isComplete = unit.instances.length === unit.replicas && unit.instances.every(isRunning);
  if (isComplete && useless.length === 0) return [];
  return [...useless.map((instance) => remove(unit, instance)), act("start", unit)];
}

/** `units` are all the services of one kind, on every machine. */
function rollKind(units: readonly Unit[]): Action[] {
  const changed = units.filter(({ instances }) => instances.some(needsRolling));
  const [first] = changed;
  if (first === undefined) return [];
  const old = changed.flatMap(({ instances }) => instances.filter(needsRolling));
  const ready = units.map((unit) => act("wait", unit));
  if (first.kind === FIRST_BROKER) {
    const replicated = act("wait-for-replicas", first);
    if (units.length > 1) return [...ready, replicated, ...changed.flatMap((unit) => [...roll(unit), replicated])];
    // Restarting the only broker interrupts every client, so the operator chooses the time.
    if (old.every(({ outdated }) => outdated === "files")) return [act("advise-restart", first)];
  }
  if (old.some(({ isCompatible }) => !isCompatible)) return replaceTogether(changed);
  // The instances that were added for one space do not serve the others.
  const shared = units.filter(({ service, kind }) => service === kind).reduce((sum, { replicas }) => sum + replicas, 0);
  const isOnlyInstance = ({ service }: Unit): boolean => shared === 1 && STATELESS_SERVICES.includes(service);
  return [...ready, ...changed.flatMap((unit) => (isOnlyInstance(unit) ? rollWithSubstitute(unit) : roll(unit)))];
}

const startAgain = (unit: Unit): Action[] => [act("start", unit), act("wait", unit), act("report-replaced", unit)];

function roll(unit: Unit): Action[] {
  if (unit.hasAnonymousVolume) return [act("recreate", unit), act("wait", unit), act("report-replaced", unit)];
  return unit.instances.filter(needsRolling).flatMap((instance) => [remove(unit, instance), ...startAgain(unit)]);
}

/** A temporary container of the new version does the work meanwhile. If it does not become healthy, the old one stays. */
const rollWithSubstitute = (unit: Unit): Action[] => [
  act("start-substitute", unit),
  ...roll(unit),
  act("stop-substitute", unit),
];

const replaceTogether = (units: readonly Unit[]): Action[] => [
  ...units.flatMap((unit) => unit.instances.filter(needsRolling).map((instance) => remove(unit, instance))),
  ...units.flatMap(startAgain),
];
