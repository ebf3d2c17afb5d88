/** Removes what is stored for a group once all its runs have ended. */
import { hasUnlandedWork } from "./rows.ts";
import type { AssignmentStore } from "./store.ts";

const KEEP_MS = 3_600_000;
/** A follow-up continues work that has not landed. */
const KEEP_UNLANDED_MS = 7 * 86_400_000;

export async function removeExpiredGroups(assignments: AssignmentStore, now = Date.now()): Promise<void> {
  for (const group of await assignments.groups()) {
    const age = now - Math.max(...group.members.map(({ endedAt = Infinity }) => endedAt));
    if (age < KEEP_MS) continue;
    if (age < KEEP_UNLANDED_MS && (await assignments.worktrees(group.id)).some(hasUnlandedWork)) continue;
    // A follow-up may have joined the group during this pass.
    const current = (await assignments.groups()).find(({ id }) => id === group.id);
    if (current?.members.length === group.members.length) await assignments.remove(group);
  }
}
