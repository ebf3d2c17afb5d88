/**
 * Lets the parts of a step share what Git has reported about its worktree. In a large repository, each look takes long.
 *
 * Invariants
 * 1. A step never gets a result from before it began, because an agent or a person may have edited the files.
 * 2. Every result is forgotten when a process that may write starts or ends, in any directory.
 */
import type { RunProcess } from "./processes.ts";

export class RecentReads {
  /** The steps that are running now. */
  readonly #steps = new Set<{ readonly path: string }>();
  readonly #results = new Map<string, Promise<unknown>>();

  /** All of the workspace's processes must start through the returned function. */
  watching(run: RunProcess): RunProcess {
    return (request) => {
      if (request.isReadOnly === true) return run(request);
      this.forget();
      return run(request).finally(() => this.forget());
    };
  }

  async duringStep<T>(path: string, task: () => Promise<T>): Promise<T> {
    const step = { path };
    this.forget();
    this.#steps.add(step);
    try {
      return await task();
    } finally {
      this.#steps.delete(step);
      this.forget();
    }
  }

  /** `name` stands for what `load` reads. Outside a step, it always calls `load`. */
  read<T>(path: string, name: string, load: () => Promise<T>): Promise<T> {
    if (![...this.#steps].some((step) => step.path === path)) return load();
    const key = `${name} ${path}`;
    const known = this.#results.get(key) as Promise<T> | undefined;
    if (known !== undefined) return known;
    const result = load();
    this.#results.set(key, result);
    result.catch(() => this.forget());
    return result;
  }

  forget(): void {
    this.#results.clear();
  }
}
