/**
 * Notices managers that have tasks and do not answer, and moves those tasks after `COTAL_MANAGER_MOVE_AFTER_SECONDS`.
 * Every manager of the space does this, and a compare-and-set lets one of them move each group.
 *
 * Invariant: only silence that this process has observed without a gap counts. After an outage of the broker, or a pause
 * of this process, the other managers therefore get the whole time to answer again.
 */
import type { Problem } from "../forge/remotes.ts";
import { isTransient } from "../../../services/manager/errors.ts";
import type { Telemetry } from "../telemetry.ts";
import type { TaskRouting } from "../routing/context.ts";
import { findDestinations, moveGroups, visibleGroups } from "./move.ts";
import { type Group, hasUnlandedWork, isUsedBy, unfinishedRuns } from "./rows.ts";

/** A longer time between two checks means that this process was paused. */
const MAX_GAP_MS = 60_000;
/** There can be a week of ended tasks, and nobody waits for them. */
const ENDED_RETRY_MS = 60_000;
const MAX_NAMED_RUNS = 5;

/** Returns a task to repeat. It keeps `context.silentSince` up to date. */
export function managerWatch(context: TaskRouting, telemetry: Telemetry): () => Promise<void> {
  const { fleet, systemOwner, silentSince, moveAfterMs } = context;
  let checkedAt = performance.now();
  let endedTriedAt = -Infinity;
  const check = async (): Promise<void> => {
    const groups = await noteEndedRuns(context);
    const only = [...new Set(groups.map(({ location }) => location.manager))];
    // The cheapest operation that every manager has.
    const { failures } = await fleet.gather("find", { agentId: "" }, { owner: systemOwner, only });
    const silent = failures.filter(({ error }) => isTransient(error)).map(({ manager }) => manager);
    const now = performance.now();
    for (const manager of silentSince.keys())
      if (!silent.includes(manager) || now - checkedAt > MAX_GAP_MS) silentSince.delete(manager);
    for (const manager of silent) silentSince.set(manager, silentSince.get(manager) ?? now);
    checkedAt = now;

    // A person may switch their own machine off, and no operator can help that.
    const remotes = silent.length === 0 ? [] : (await context.state.remotes()).map(({ instanceId }) => instanceId);
    const stranded = groups.filter(
      ({ location: { manager } }) => silent.includes(manager) && !remotes.includes(manager),
    );
    telemetry.sampleStranded(stranded.flatMap(unfinishedRuns).length);
    const isOverdue = ({ location }: Group): boolean => now - (silentSince.get(location.manager) ?? now) >= moveAfterMs;
    const overdue = moveAfterMs === 0 ? [] : stranded.filter(isOverdue);
    const includesEnded = overdue.length > 0 && now - endedTriedAt >= ENDED_RETRY_MS;
    if (includesEnded) endedTriedAt = now;
    await moveGroups(
      context,
      overdue.filter((group) => includesEnded || unfinishedRuns(group).length > 0),
    );
  };
  return () =>
    check().catch((thrown: unknown) => {
      silentSince.clear();
      // An outage of the broker is reported elsewhere.
      if (!isTransient(thrown)) throw thrown;
    });
}

/** Records which runs have ended, and returns the groups that still need a manager. */
async function noteEndedRuns(context: TaskRouting): Promise<Group[]> {
  const { state, systemOwner } = context;
  const groups = await visibleGroups(context, systemOwner);
  let hasChanged = false;
  for (const row of groups.flatMap(unfinishedRuns)) {
    if (!(await state.hasRunEnded(row.run))) continue;
    const stored = await state.assignments.worktrees(row.group);
    const hasLeftWork = stored.some((each) => isUsedBy(each, [row]) && hasUnlandedWork(each));
    await state.assignments.update(row.run, () => ({ endedAt: Date.now(), hasLeftWork }));
    hasChanged = true;
  }
  return hasChanged ? visibleGroups(context, systemOwner) : groups;
}

/** Says what will happen to a group whose manager does not answer. */
async function outlookOf(context: TaskRouting, group: Group, silent: Set<string>): Promise<Problem> {
  const { obstacle } = await findDestinations(context, group, silent);
  if (obstacle !== undefined)
    return {
      message: `a move is not possible, because ${obstacle}`,
      next: "start that manager, or end the task with cotal run cancel and its agents with cotal despawn --force",
    };
  const seconds = context.moveAfterMs / 1000;
  return {
    message:
      seconds === 0 ? "automatic moves are off" : `another manager takes over after ${seconds} s without an answer`,
    next: `start that manager, or move its tasks now with cotal manager move ${group.location.manager}`,
  };
}

/** For the progress of a run whose manager does not answer. */
export async function strandedWaits(context: TaskRouting, owner: string, groupId: string): Promise<Problem[]> {
  const group = (await visibleGroups(context, owner)).find(({ id }) => id === groupId);
  if (group === undefined) return [];
  const { message, next } = await outlookOf(context, group, new Set(context.silentSince.keys()));
  return [{ message: `its manager ${group.location.manager} does not answer; ${message}`, next }];
}

/** For `cotal doctor`: the tasks of an owner whose managers are not among `answering`. */
export async function strandedProblems(
  context: TaskRouting,
  owner: string,
  answering: readonly string[],
): Promise<Problem[]> {
  const groups = (await visibleGroups(context, owner)).filter(
    (group) => unfinishedRuns(group).length > 0 && !answering.includes(group.location.manager),
  );
  if (groups.length === 0) return [];
  const silent = new Set((await context.state.managers()).filter((manager) => !answering.includes(manager)));
  const found = new Map<string, Problem & { readonly manager: string; readonly runs: string[] }>();
  for (const group of groups) {
    const { manager } = group.location;
    // Another person's own manager has not been asked.
    if (group.owner !== owner && (await context.state.remote(manager)) !== undefined) continue;
    const outlook = await outlookOf(context, group, silent);
    const key = `${manager} ${outlook.message}`;
    const runs = [...(found.get(key)?.runs ?? []), ...unfinishedRuns(group).map(({ run }) => run)];
    found.set(key, { ...outlook, manager, runs });
  }
  return [...found.values()].map(({ manager, runs, message, next }) => {
    const count = runs.length === 1 ? "1 task waits" : `${runs.length} tasks wait`;
    const named = [...runs.slice(0, MAX_NAMED_RUNS), ...(runs.length > MAX_NAMED_RUNS ? ["…"] : [])].join(", ");
    return { message: `${count} (${named}), because the manager ${manager} does not answer; ${message}`, next };
  });
}
