/** The faults that a test can inject, and their seeded choice. */
import { DAEMON_NAMES, type DaemonName } from "../../../shared/identity/keys/daemons.ts";
import type { SeededRandom } from "../../support/random/seeded.ts";
import { MACHINES, type MachineName, machinesWith } from "./topology.ts";

export type Fault = {
  /** `wipe` is a kill that also loses the disk. A broker's `partition` cuts it off only from the other brokers. */
  readonly action: "kill" | "freeze" | "partition" | "wipe";
  readonly target: "machine" | "broker" | DaemonName;
  /** `primary` is whichever machine has the auth primary when the fault begins. `task` is that of a coder in its turn. */
  readonly on: MachineName | "primary" | "task";
};

const RUNNING_DAEMONS = DAEMON_NAMES.filter((name) => machinesWith(name).length > 0);
const ACTIONS = ["kill", "freeze", "partition", "wipe"] as const;
const DAEMON_ACTIONS = ["kill", "freeze"] as const;

function faultsOf(target: Fault["target"]): Fault[] {
  const isDaemon = target !== "machine" && target !== "broker";
  const places: readonly Fault["on"][] =
    isDaemon && target !== "auth" ? machinesWith(target) : [...MACHINES, "primary"];
  return (isDaemon ? DAEMON_ACTIONS : ACTIONS).flatMap((action) => places.map((on) => ({ action, target, on })));
}

export const faultName = ({ action, target, on }: Fault): string => `${action}:${target}:${on}`;

/** These need the laptop. */
const TASK_FAULTS = ACTIONS.map((action): Fault => ({ action, target: "machine", on: "task" }));

/** Takes a name such as `kill:machine:primary` or `freeze:workflow:a`. */
export function namedFault(name: string): Fault {
  const all = (["machine", "broker", ...DAEMON_NAMES] as const).flatMap(faultsOf).concat(TASK_FAULTS);
  const fault = all.find((each) => faultName(each) === name);
  if (fault === undefined) throw new Error(`there is no fault ${name}; choose from ${all.map(faultName).join(" ")}`);
  return fault;
}

/** Favours whole machines, and the machine of the auth primary. */
export function randomFaults(random: SeededRandom, count: number): Fault[] {
  return Array.from({ length: count }, () => {
    const daemon = random.chance(0.25) ? "auth" : random.pick(RUNNING_DAEMONS);
    const candidates = faultsOf(random.pick(["machine", "machine", "machine", "broker", "broker", daemon, daemon]));
    const onPrimary = candidates.filter(({ on }) => on === "primary");
    return random.pick(onPrimary.length > 0 && random.chance(0.4) ? onPrimary : candidates);
  });
}
