/** The workflow language. It performs no I/O: a `Host` stores the journal and performs the effects. */
export { CODES, type Code } from "./codes.ts";
export { LanguageError, formatDiagnostic } from "./diagnostics.ts";
export { childOf, foldJournal, isInside, keyOf } from "./engine/journal.ts";
export { schemaMismatch } from "./engine/outcomes.ts";
export { execute } from "./execute.ts";
export {
  cleanUpFailures,
  cleanUpsOf,
  describeSteps,
  inChildRun,
  planFork,
  planMigration,
  timelineOf,
  unfinishedCleanUps,
} from "./history.ts";
export { answerFormOf } from "./engine/outcomes.ts";
export { LIMITS } from "./limits.ts";
export { LANGUAGE_VERSION, assertPins, resolvePins } from "./pins.ts";
export { type Program, checkWith } from "./program.ts";
export { type Simulation, type SimulationOptions, dryRun } from "./simulation/dry-run.ts";
export { parseScript } from "./simulation/script.ts";
export type * from "./types.ts";
