/** A value that components can subscribe to. */
import { useLayoutEffect, useState } from "preact/hooks";

export type Store<T> = { readonly get: () => T; readonly set: (value: T) => void; readonly use: () => T };

export function createStore<T>(current: T): Store<T> {
  const listeners = new Set<(value: T) => void>();
  return {
    get: () => current,
    set: (value) => {
      current = value;
      for (const listener of listeners) listener(value);
    },
    use: () => {
      const [, listener] = useState(current);
      useLayoutEffect(() => {
        listeners.add(listener);
        listener(current);
        return () => void listeners.delete(listener);
      }, []);
      return current;
    },
  };
}
