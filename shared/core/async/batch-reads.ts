/**
 * Wraps `read` so that all calls for the same key in one tick share one read. The read starts after the last of those
 * calls, so unlike a cached value, its result is never older than a caller's request.
 */
export function batchReads<T>(read: (key: string) => Promise<T>): (key: string) => Promise<T> {
  const scheduled = new Map<string, Promise<T>>();
  const schedule = async (key: string): Promise<T> => {
    await new Promise((resolve) => process.nextTick(resolve));
    scheduled.delete(key);
    return read(key);
  };
  return (key) => {
    const result = scheduled.get(key) ?? schedule(key);
    scheduled.set(key, result);
    return result;
  };
}
