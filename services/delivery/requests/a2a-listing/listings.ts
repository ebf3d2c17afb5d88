/**
 * Has a list of A2A tasks in memory for each caller that asks for pages of them.
 *
 * Nothing is stored, so a list is right whichever release has written the rows. The price is that a process reads all the
 * caller's tasks once: for its first page, and again after a day without one, or a reconnect.
 */
import { LRUCache } from "lru-cache";
import { waitAtMost } from "../../../../shared/core/async/wait.ts";
import type { Bucket } from "../../../../shared/core/broker/storage/bucket.ts";
import { dotForm } from "../../../../shared/core/contract/principals.ts";
import type { Sender } from "../../../../shared/requests/rows.ts";
import { CallerTasks } from "./caller-tasks.ts";

const UNUSED_MS = 86_400_000;
/** Well within a command's deadline. */
const WAIT_MS = 2000;

/** Returns the caller's current list, or undefined if that is still being read. The reading continues meanwhile. */
export type TaskListings = (caller: Sender) => Promise<CallerTasks | undefined>;

export function createTaskListings(records: Bucket, connectionChanges: () => number): TaskListings {
  const lists = new LRUCache<string, CallerTasks>({ ttl: UNUSED_MS, ttlAutopurge: true });
  let connection = connectionChanges();
  return async (caller) => {
    // A broker that has lost its newest rows uses their revisions again.
    if (connection !== connectionChanges()) lists.clear();
    connection = connectionChanges();
    const key = `${dotForm(caller)}.${caller.uid}`;
    const tasks = lists.get(key) ?? new CallerTasks(records, caller);
    lists.set(key, tasks);
    return waitAtMost(
      tasks.catchUp().then(() => tasks),
      WAIT_MS,
    );
  };
}
