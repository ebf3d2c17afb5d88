/** Runs a stream of tasks with limited concurrency. After a failure it waits for running tasks, then rejects. */
import { toCotalError } from "../core/contract/errors.ts";

const DEFAULT_CONCURRENCY = 32;

export async function inParallel(
  tasks: AsyncIterable<() => Promise<unknown>>,
  concurrency: number = DEFAULT_CONCURRENCY,
): Promise<void> {
  const running = new Set<Promise<unknown>>();
  let failure: Error | undefined;
  try {
    for await (const run of tasks) {
      if (running.size >= concurrency) await Promise.race(running);
      if (failure !== undefined) break;
      const task = run()
        .catch((thrown: unknown) => {
          failure ??= toCotalError(thrown);
        })
        .finally(() => running.delete(task));
      running.add(task);
    }
  } finally {
    await Promise.all(running);
  }
  if (failure !== undefined) throw failure;
}
