/** Removes what this manager still has of a group that has moved away, as it finds after it was stopped or frozen. */
import type { AssignmentHost } from "./context.ts";
import { MOVED } from "./replace-agents.ts";
import { restoredRef } from "./restore-work.ts";
import type { Group } from "./rows.ts";

export function hasRemainsOf({ agents, worktrees }: AssignmentHost, { members }: Group): boolean {
  const hasAgent = (run: string): boolean => agents.all().some(({ record }) => record.goal.args.run === run);
  return members.some(({ run }) => agents.slots.has(run) || hasAgent(run) || worktrees.records.ofRun(run).length > 0);
}

/** Safe to repeat. It leaves for a later call whatever is still in use, or has not been taken over. */
export async function leaveGroup(host: AssignmentHost, group: Group): Promise<void> {
  const { agents, worktrees, state, executor } = host;
  for (const { run } of group.members) agents.slots.release(run);
  for (const agent of agents.all()) {
    const { owner, name, goal } = agent.record;
    if (!group.members.some(({ run }) => run === goal.args.run)) continue;
    // Ending an agent releases its name, by which the next manager finds it.
    if ((await state.name(owner, name).read())?.manager !== executor.instanceId) agent.end(MOVED);
  }
  if (!group.location.isRestored) return;

  for (const record of group.members.flatMap(({ run }) => worktrees.records.ofRun(run))) {
    if (worktrees.isInUse(record.path) || worktrees.records.get(record.path) === undefined) continue;
    const stored = await state.assignments.worktree(group.id, record);
    if (stored?.value.pack === undefined) continue;
    // If both managers were given one clone by mistake, the branch now belongs to the other.
    const isSameClone = (await worktrees.tools.git.commitOf(record.repository, restoredRef(group))) !== undefined;
    const removed = isSameClone || record.state === "deleted" ? undefined : await worktrees.remove(record);
    worktrees.records.forget(record.path);
    host.log.info("Removed the worktree of a task that has moved", { run: record.run, ...removed });
  }
}
