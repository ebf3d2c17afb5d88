import pLimit from "p-limit";

/**
 * Maps `items` with at most `concurrency` calls running, and returns the results in input order. After a failure it
 * starts no more calls, waits for running ones, then rejects with the first error.
 */
export async function mapConcurrent<T, R>(
  items: readonly T[],
  concurrency: number,
  run: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  const errors: unknown[] = [];
  await pLimit(concurrency).map(items, async (item, index) => {
    try {
      if (errors.length === 0) results[index] = await run(item);
    } catch (error) {
      errors.push(error);
    }
  });
  if (errors.length > 0) throw errors[0];
  return results;
}
