/** Erases the names of files that the agent remembers for its threads. */
import type { StoredState } from "../store.ts";
import { type EraseSelection, isSelected } from "./selection.ts";

/** The caller compacts the store. */
export function eraseThreadFiles(state: StoredState, selection: EraseSelection): void {
  state.threadFiles = state.threadFiles?.flatMap((entry) => {
    const files = entry.files.filter(({ tags }) => !isSelected(selection, tags));
    return files.length === 0 ? [] : Object.freeze({ ...entry, files });
  });
}
