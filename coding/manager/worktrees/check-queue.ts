/**
 * Decides when a repository's checks run. Two that use one port or database would fail, or test each other's server, so
 * a check runs alone unless its command declares `parallel`. Checks start in arrival order, so none waits for ever.
 */

type Queue = {
  /** Settles once the latest check that runs alone has ended. */
  readonly alone: Promise<unknown>;
  /** Settles once all checks so far have ended. */
  readonly all: Promise<unknown>;
};

export type CheckQueue = <T>(repository: string, isParallel: boolean, check: () => Promise<T>) => Promise<T>;

export function createCheckQueue(): CheckQueue {
  const queues = new Map<string, Queue>();
  return (repository, isParallel, check) => {
    const earlier = queues.get(repository) ?? { alone: Promise.resolve(), all: Promise.resolve() };
    const result = (isParallel ? earlier.alone : earlier.all).then(check);
    const all = Promise.allSettled([earlier.all, result]).then(() => {
      if (queues.get(repository)?.all === all) queues.delete(repository);
    });
    queues.set(repository, { alone: isParallel ? earlier.alone : all, all });
    return result;
  };
}
