/** Holds a caller's A2A tasks in the order of their latest status, without their content. */
import {
  type A2aTaskQuery,
  type A2aTaskState,
  type TaskPosition,
  a2aThread,
  compareTasks,
} from "../../../../shared/requests/contract/a2a-tasks.ts";

export type ListedTask = TaskPosition & {
  readonly publication: string;
  /** From `contextKeyOf`. The context's id is not kept, because it may have to be erased. */
  readonly contextKey: number;
  readonly state: A2aTaskState;
  /** When the broker removes the task's row or its request's. */
  readonly expiresAt: number;
};

/** 48 bits of the digest in a context's thread. */
export const contextKeyOf = (thread: string): number => Number.parseInt(thread.slice(-12), 16);

export class SortedTasks {
  readonly #byId = new Map<string, ListedTask>();
  /** The oldest comes first, so that most changes are near the end. */
  #sorted: ListedTask[] = [];

  set(task: ListedTask): void {
    this.delete(task.id);
    this.#byId.set(task.id, task);
    this.#sorted.splice(this.#indexOf(task), 0, task);
  }

  delete(id: string): void {
    const task = this.#byId.get(id);
    if (task !== undefined) this.#sorted.splice(this.#indexOf(task), 1);
    this.#byId.delete(id);
  }

  /** Returns their ids. */
  removeExpired(now: number): string[] {
    const expired = this.#sorted.filter(({ expiresAt }) => expiresAt <= now).map(({ id }) => id);
    if (expired.length > 0) this.#sorted = this.#sorted.filter(({ expiresAt }) => expiresAt > now);
    for (const id of expired) this.#byId.delete(id);
    return expired;
  }

  latestOfThread(thread: string): ListedTask | undefined {
    const wanted = contextKeyOf(thread);
    return this.#sorted.findLast(({ contextKey }) => contextKey === wanted);
  }

  /** The newest comes first. `total` also counts the matches before and after the page. */
  page({ publication, contextId, states, since, before, limit }: A2aTaskQuery, now: number) {
    const contextKey = contextId === undefined ? undefined : contextKeyOf(a2aThread(publication, contextId));
    const end = before === undefined ? this.#sorted.length : this.#indexOf(before);
    const found: TaskPosition[] = [];
    let total = 0;
    for (let index = this.#sorted.length - 1; index >= 0; index -= 1) {
      const task = this.#sorted[index];
      if (task === undefined || task.at < since) break;
      if (contextKey !== undefined && task.contextKey !== contextKey) continue;
      if (states?.includes(task.state) === false) continue;
      if (task.publication !== publication || task.expiresAt <= now) continue;
      total += 1;
      if (index < end && found.length <= limit) found.push({ at: task.at, id: task.id });
    }
    return { page: found.slice(0, limit), hasMore: found.length > limit, total };
  }

  /** The index of the first task that is not older. */
  #indexOf(position: TaskPosition): number {
    let [low, high] = [0, this.#sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareTasks(this.#sorted[middle] ?? position, position) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
