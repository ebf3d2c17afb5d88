/**
 * The fixed limits of the workflow language. The limits on computation (`stepBudget`) and on the number of steps
 * (`effectCeiling`) are in `pins.ts`, because each run records its own.
 */
export const LIMITS = {
  /** The files that the user wrote. */
  sourceBytes: 256 * 1024,
  /** A stored source, with Cotal's built-in files. It shares a row of at most 1 MiB with the run's input. */
  bundleBytes: 768 * 1024,
  /** Levels of the syntax tree. */
  syntaxDepth: 200,
  callDepth: 1000,
  scopeDepth: 16,
  branches: 10_000,
  branchKeyLength: 4096,
  /** A longer branch key is shortened in the keys of its steps. */
  keptBranchKeyLength: 128,
  /** UTF-16 code units. */
  stringLength: 4 * 1024 * 1024,
  /** V8 hashes much longer strings by their length only, which would make field lookups slow. */
  fieldNameLength: 8192,
  /** A `URL` or `URLSearchParams` as text. The host parses it without pauses. */
  urlLength: 256 * 1024,
  arrayLength: 1_000_000,
  /** The estimated size of all values that a run creates, including those that it no longer uses. */
  memoryBytes: 128 * 1024 * 1024,
  /** The JSON text of a step's input or result, or of a run's input or output. */
  valueBytes: 256 * 1024,
  /** Levels of nesting in such a value. */
  valueDepth: 64,
  /** Longer log lines and error messages are truncated. */
  messageLength: 4096,
} as const;
