/**
 * Chooses the number of member groups and the delivery process for each, so that the processes get similar numbers of
 * memberships.
 *
 * Every group reads every post, so fewer groups cost less. One for each process is enough for many members, but a hash
 * divides a few members unevenly. Only then are more groups used.
 */
import { MAX_GROUPS } from "../../../shared/core/contract/space-settings.ts";
import type { GroupAssignment } from "../../../shared/messaging/server/group-assignment.ts";

/** A member's group is its `hash` modulo the number of groups. */
export type MemberLoad = { readonly hash: number; readonly memberships: number };

export type FanoutState = {
  /** Not empty. With fewer groups than processes, the first ones get them. */
  readonly processes: readonly string[];
  readonly members: readonly MemberLoad[];
  /** The current setting, and how it may change. */
  readonly groups: number;
  readonly mayChange: "no" | "up" | "up-or-down";
  readonly current: GroupAssignment | undefined;
};

/** Below this number, fan-out is too little work to be worth moving groups whenever a member comes or goes. */
const MIN_MEMBERSHIPS = 50;
/** With more groups, writers no longer pipeline their batches. */
const MAX_GROUPS_FOR_BALANCE = 16;
/** Values of `balance`. The gap between the first two keeps small changes from moving groups. */
const GOOD_BALANCE = 0.8;
const TOLERATED_BALANCE = 0.7;
const MIN_IMPROVEMENT = 0.05;

/** Returns `undefined` if the current assignment should stay. */
export function nextAssignment(state: FanoutState): GroupAssignment | undefined {
  const { processes, members, groups, current } = state;
  const isBusy = sum(members.map(({ memberships }) => memberships)) >= MIN_MEMBERSHIPS;
  const { min, max } = allowedCounts(state);
  const best = bestAssignment(state, min, isBusy ? max : min);
  if (current?.writers.length !== groups || current.processes.join() !== processes.join()) return best;
  if (groups < min || best.writers.length < groups) return best;
  const before = balance(current, members);
  const isWorthMoving = isBusy && before < TOLERATED_BALANCE && balance(best, members) > before + MIN_IMPROVEMENT;
  return isWorthMoving ? best : undefined;
}

function allowedCounts({ processes, groups, mayChange }: FanoutState): { min: number; max: number } {
  if (mayChange === "no") return { min: groups, max: groups };
  const oneEach = Math.min(processes.length, MAX_GROUPS);
  return { min: mayChange === "up" ? Math.max(oneEach, groups) : oneEach, max: MAX_GROUPS_FOR_BALANCE };
}

/** The first assignment with a good balance, or else the one that comes closest. */
function bestAssignment(state: FanoutState, minGroups: number, maxGroups: number): GroupAssignment {
  const { members } = state;
  let best = assign(state, minGroups);
  for (let groups = minGroups + 1; groups <= maxGroups && balance(best, members) < GOOD_BALANCE; groups += 1) {
    const candidate = assign(state, groups);
    if (balance(candidate, members) > balance(best, members) + MIN_IMPROVEMENT) best = candidate;
  }
  return best;
}

/** Gives each group, largest first, to the process with the fewest memberships so far. */
function assign({ processes, members }: FanoutState, groups: number): GroupAssignment {
  const shares = processes.map((name) => ({ name, load: 0 }));
  const largestFirst = [...groupLoads(members, groups).entries()].toSorted(([, a], [, b]) => b - a);
  const writers: string[] = [];
  for (const [group, load] of largestFirst) {
    const smallest = shares.reduce((least, share) => (share.load < least.load ? share : least));
    // An empty group counts too, so that a new space's groups are spread before it has members.
    smallest.load += load + 1;
    writers[group] = smallest.name;
  }
  return { processes: [...processes], writers };
}

/** The smallest process's memberships as a fraction of an equal share: 1 is even, and 0 leaves a process idle. */
function balance({ processes, writers }: GroupAssignment, members: readonly MemberLoad[]): number {
  const loads = groupLoads(members, writers.length);
  const shares = processes.map((name) => sum(loads.filter((_, group) => writers[group] === name)));
  const equalShare = sum(loads) / processes.length;
  return equalShare === 0 ? 1 : Math.min(...shares) / equalShare;
}

function groupLoads(members: readonly MemberLoad[], groups: number): number[] {
  const loads = Array.from({ length: groups }, () => 0);
  for (const { hash, memberships } of members) loads[hash % groups] = (loads[hash % groups] ?? 0) + memberships;
  return loads;
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
