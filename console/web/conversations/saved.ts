/** Values that the browser stores for one actor in one space, and shares between its tabs. */
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { type Store, createStore } from "../data/store.ts";

/** The space and the actor. */
export const Account = createContext("");

/** The last write failed, so its value lasts only until the page is closed. */
export const isStorageFull = createStore(false);

/** By storage key. */
const stores = new Map<string, Store<unknown>>();

addEventListener("storage", ({ key }) => key !== null && stores.get(key)?.set(read(key)));

function read(key: string): unknown {
  try {
    return JSON.parse(localStorage.getItem(key) ?? "null");
  } catch {
    return null;
  }
}

/**
 * A component must keep to one name. A value that equals `empty` is not stored.
 * `requests`, and names that start with `draft `, hold the user's text, and are removed at sign-out.
 */
export function useSaved<T>(name: string, empty: T): [value: T, set: (value: T) => void, current: () => T] {
  const key = `${name} ${useContext(Account)}`;
  const store = stores.get(key) ?? createStore(read(key));
  stores.set(key, store);
  const set = (value: T): void => {
    store.set(value);
    try {
      const json = JSON.stringify(value);
      if (json === JSON.stringify(empty)) localStorage.removeItem(key);
      else localStorage.setItem(key, json);
      isStorageFull.set(false);
    } catch {
      isStorageFull.set(true);
    }
  };
  return [(store.use() as T | null) ?? empty, set, () => (store.get() as T | null) ?? empty];
}

export const hasDrafts = (): boolean => Object.keys(localStorage).some((key) => key.startsWith("draft "));

export function removeDrafts(): void {
  stores.clear();
  for (const key of Object.keys(localStorage))
    if (key.startsWith("draft ") || key.startsWith("requests ")) localStorage.removeItem(key);
}
