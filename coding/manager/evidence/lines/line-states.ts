/** Decides what is known about each line, from what is known about the statements and branches on it. */

/** Code that runs or does not run as a whole, with the changed lines that it is on. */
export type Part = { readonly lines: readonly number[]; readonly state: "ran" | "not-run" | "unknown" };

/**
 * - `ran`: all parts of the line ran.
 * - `partly-ran`: one part ran, and another did not.
 * - `not-run`: a part did not run, and none is known to have run.
 * - `started`: one part ran, and it is not known whether the others did.
 * - `unknown`: nothing is known.
 */
export type LineState = "ran" | "partly-ran" | "not-run" | "started" | "unknown";

/** The changed executable lines of one file, in ascending order. It is empty if the file's change has none. */
export type FileLines = ReadonlyMap<number, LineState>;

/** `isComplete` says that every process which could have run the part was measured. */
export function partState(hasRun: boolean, isComplete: boolean): Part["state"] {
  if (hasRun) return "ran";
  return isComplete ? "not-run" : "unknown";
}

function lineState(states: ReadonlySet<Part["state"]>): LineState {
  if (states.has("not-run")) return states.has("ran") ? "partly-ran" : "not-run";
  if (states.has("unknown")) return states.has("ran") ? "started" : "unknown";
  return "ran";
}

export function linesOfParts(parts: Iterable<Part>): FileLines {
  const statesByLine = new Map<number, Set<Part["state"]>>();
  for (const { lines, state } of parts)
    for (const line of lines) statesByLine.set(line, (statesByLine.get(line) ?? new Set<Part["state"]>()).add(state));
  const ascending = [...statesByLine].toSorted(([a], [b]) => a - b);
  return new Map(ascending.map(([line, states]) => [line, lineState(states)]));
}

/** Whether at least a part of the line ran. */
export const wasReached = (state: LineState): boolean => state !== "not-run" && state !== "unknown";
