/** Lets concurrent callers share reads, without giving any of them an older result than its own read would. */
import { TransientMap } from "./transient-map.ts";

/** While a read of a key is under way, all further callers wait for one more read, which starts after it. */
export function shareReads<T>(read: (key: string) => Promise<T>): (key: string) => Promise<T> {
  const running = new TransientMap<string, { readonly result: Promise<T>; next?: Promise<T> }>();
  const start = (key: string): Promise<T> => {
    const current: { readonly result: Promise<T>; next?: Promise<T> } = { result: read(key) };
    running.set(key, current);
    const finish = (): void => {
      if (current.next === undefined) running.delete(key);
    };
    current.result.then(finish, finish);
    return current.result;
  };
  return (key) => {
    const current = running.get(key);
    if (current === undefined) return start(key);
    const again = (): Promise<T> => start(key);
    return (current.next ??= current.result.then(again, again));
  };
}
