/** What the code that sends a task's steps to its manager depends on. */
import type { RoutingContext } from "../../../services/manager/routing/access.ts";
import type { TaskState } from "../assignments/store.ts";

export type TaskRouting = Omit<RoutingContext, "state"> & {
  readonly state: TaskState;
  /** The managers that have tasks and do not answer, and since when, by `performance.now()`. */
  readonly silentSince: Map<string, number>;
  /** The runs for which this process finds no manager to reserve, with the managers that do not answer. */
  readonly unservedRuns: Map<string, { readonly owner: string; readonly managers: readonly string[] }>;
  /** 0 if this manager moves no tasks by itself. */
  readonly moveAfterMs: number;
};
