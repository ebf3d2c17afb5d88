/**
 * Assigns groups of runs to another manager, which then restores them by itself (`hosting.ts`).
 *
 * Invariant: a group goes only to one of the space's own managers that has the same repository and branch as its
 * setting, and only if all its work is in the store.
 */
import { randomUUID } from "node:crypto";
import type { MoveAnswer } from "../../contract/assignments.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { isTransient } from "../../../services/manager/errors.ts";
import { actsForAgent } from "../../../services/manager/routing/access.ts";
import type { TaskRouting } from "../routing/context.ts";
import { type Group, isUsedBy, runsToMove } from "./rows.ts";

type Destination = { readonly manager: string; readonly freeSlots: number };
/** `obstacle` says why there are no destinations. */
type Options = { readonly destinations: readonly Destination[]; readonly obstacle?: string };

/** Lists the groups of an owner that need a manager. The operator sees everyone's. */
export async function visibleGroups({ state, systemOwner }: TaskRouting, owner: string): Promise<Group[]> {
  const groups = await state.assignments.groups();
  return groups.filter((group) => runsToMove(group).length > 0 && [group.owner, systemOwner].includes(owner));
}

/** Lists the managers that should have some of an owner's stored worktrees, but have not reported them. */
export async function missingHolders(
  context: TaskRouting,
  owner: string,
  answering: readonly string[],
): Promise<string[]> {
  const locations = (await visibleGroups(context, owner)).map(({ location }) => location);
  return locations
    .filter(({ source, manager, isRestored }) => source !== undefined && !(isRestored && answering.includes(manager)))
    .map(({ manager }) => manager);
}

/** Finds the managers that could take a group. Those in `silent` are not asked, and it adds those that do not answer. */
export async function findDestinations(context: TaskRouting, group: Group, silent: Set<string>): Promise<Options> {
  const { state, fleet } = context;
  const { id, owner, location } = group;
  const blocked = (obstacle: string): Options => ({ destinations: [], obstacle });
  if (location.source === undefined) return blocked("the work is only in that manager's checkout");

  const runs = runsToMove(group);
  const unsaved = (await state.assignments.worktrees(id)).find(
    (stored) => stored.problem !== undefined && isUsedBy(stored, runs),
  );
  const only: string[] = [];
  for (const manager of unsaved === undefined ? await state.managers() : [unsaved.savedBy]) {
    const isOther = manager !== location.manager && !silent.has(manager);
    if (isOther && (await state.remote(manager)) === undefined) only.push(manager);
  }
  const personas = [...new Set(runs.flatMap((run) => run.personas))];
  const commands = [...new Set(runs.flatMap((run) => run.commands))];
  const { answers, failures } = await fleet.gather(
    "offerSlots",
    { owner, run: id, personas, commands },
    { owner, only },
  );
  for (const { manager, error } of failures) if (isTransient(error)) silent.add(manager);

  const agents = Math.max(1, ...runs.map((run) => run.agents));
  const destinations = answers
    .filter(({ result }) => result.isConfigured && result.source === location.source && result.capacity >= agents)
    .map(({ manager, result }) => ({ manager, freeSlots: result.freeSlots }));
  if (destinations.length > 0) return { destinations };
  return blocked(
    unsaved?.problem ??
      "no other running manager has the same repository, branch, personas and commands, and enough capacity",
  );
}

/** Spreads the groups over the managers with the most free slots. On one that is full, their next turns queue. */
export async function moveGroups(context: TaskRouting, groups: readonly Group[]): Promise<MoveAnswer> {
  const answer: MoveAnswer = { moved: [], notMoved: [] };
  const silent = new Set<string>();
  const promised = new Map<string, number>();
  const room = ({ manager, freeSlots }: Destination): number => freeSlots - (promised.get(manager) ?? 0);
  for (const group of groups) {
    const runs = runsToMove(group);
    const { destinations, obstacle = "" } = await findDestinations(context, group, silent);
    const [best] = destinations.toSorted((a, b) => room(b) - room(a));
    if (best === undefined) {
      answer.notMoved.push(...runs.map(({ run }) => ({ run, reason: obstacle })));
      continue;
    }
    const to = await moveGroup(context, group, best.manager);
    for (const { run, agents, endedAt } of runs) {
      if (endedAt === undefined) promised.set(to, (promised.get(to) ?? 0) + agents);
      answer.moved.push({ run, to });
    }
  }
  return answer;
}

/** Returns the group's new manager, which is not `to` if another manager moved it first. */
async function moveGroup({ state: { assignments }, log }: TaskRouting, group: Group, to: string): Promise<string> {
  const { manager: from, formerManagers } = group.location;
  const former = [...new Set([...formerManagers, from])];
  if (
    await assignments.relocate(group, { manager: to, token: randomUUID(), formerManagers: former, isRestored: false })
  )
    log.warn("Moved a task to another manager", { run: group.id, from, to });
  return (await assignments.locationOf(group.id))?.manager ?? to;
}

/** The command `move-tasks`. */
export async function moveTasks(context: TaskRouting, caller: Caller, manager: string): Promise<MoveAnswer> {
  const { state } = context;
  if (isRunActor(caller.principal.actor) || (await actsForAgent(context, caller)))
    throw notExecuted(ErrorCode.PermissionDenied, "a managed agent or a run cannot move tasks", "ask its owner");
  const visible = await visibleGroups(context, caller.principal.owner);
  const groups = visible.filter(({ location }) => location.manager === manager);
  // A mistyped id must not look like a manager that is safe to delete.
  if (groups.length === 0 && !(await state.isKnownManager(manager)))
    throw notExecuted(ErrorCode.NotFound, `this space has no manager ${manager}`, "use the id that cotal doctor shows");
  return moveGroups(context, groups);
}
