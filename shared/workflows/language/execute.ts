/**
 * Runs a workflow program from its first line, replaying the steps in its journal. `execute` then continues with new
 * steps, which a host performs. `dryWalk` stops there and reports which steps the program reached.
 */
import { toCotalError } from "../../core/contract/errors.ts";
import type { Code } from "./codes.ts";
import { diagnose } from "./diagnostics.ts";
import { Branch, CANCELLED, toStepError } from "./engine/branch.ts";
import { cotalRecord } from "./engine/builtins.ts";
import { copyThrown } from "./engine/thrown.ts";
import { type Trace, Walk, never } from "./engine/walk.ts";
import { isSupportedLanguage } from "./pins.ts";
import { type Program, errorAt } from "./program.ts";
import { type Eventual, recover } from "./runtime/eventual.ts";
import { Halt } from "./runtime/meter.ts";
import type { Execution, Host, RunResult, RunState } from "./types.ts";

/** Halts (see `codes.ts`) that are not the program's failure. Another host, journal or source lets the run continue. */
const RESUMABLE: ReadonlySet<Code> = new Set(["L5001", "L5010", "L5011", "L5012", "L5022", "L5023", "L5024", "L5025"]);

/** Starts or resumes a run. The host is first called after this function has returned. */
export function execute(program: Program, run: RunState, host: Host): Execution {
  const walk = new Walk(run, host, program.steps);
  const root = new Branch(walk);
  return {
    result: Promise.resolve().then(() => runToEnd(program, root)),
    waiting: () => (walk.isWaiting ? [...walk.performing] : undefined),
    release: () => walk.halt(new Halt("L5012")),
    cancel: () => root.cancel(),
  };
}

/**
 * Replays a journal without performing anything. `result` is undefined if the program would go on to an effect.
 * `enterLosers` also replays the branches that a settled scope cancelled, such as the losers of a race.
 */
export async function dryWalk(
  program: Program,
  run: RunState,
  enterLosers: boolean,
): Promise<Trace & { readonly result: RunResult | undefined }> {
  const trace: Trace = { enterLosers, reached: new Map(), skipped: new Set() };
  const host: Host = { now: () => run.pins.startedAt, append: () => Promise.resolve(), perform: never, cancel: never };
  const walk = new Walk(run, host, program.steps, trace);
  const result = await Promise.race([runToEnd(program, new Branch(walk)), walk.allBlocked().then(() => undefined)]);
  walk.memory.release();
  // In a dry walk, L5012 (released) means that the process had no memory to spare.
  if (walk.haltedBy?.code === "L5012") throw toCotalError(walk.haltedBy.cause);
  return { ...trace, result };
}

/** Continuing as a new run counts as success, for the run's clean-ups too. */
function runMain(program: Program, root: Branch): Eventual<unknown> {
  return recover<unknown>(
    () => program.main(cotalRecord(root), root),
    (thrown) => {
      if (thrown !== CANCELLED || !root.walk.continued) throw thrown;
    },
  );
}

async function runToEnd(program: Program, root: Branch): Promise<RunResult> {
  const { walk } = root;
  const { runId, pins, journal } = walk.run;
  // A child or a continuation has not been checked by `assertStartable`.
  const error = errorAt(program, pins.revision);
  if (error !== undefined) return { state: "failed", error, open: [] };
  walk.programHash = program.hash;
  if (!isSupportedLanguage(pins.languageVersion)) walk.halt(new Halt("L5023"));
  if (journal.some(({ run }) => run !== runId)) walk.halt(new Halt("L5011"));
  const outcome = walk.haltedBy
    ? undefined
    : await Promise.race([root.run(() => runMain(program, root)), walk.halted.promise]);
  await walk.appended;
  walk.memory.release();
  const open = [...walk.open.values()];
  if (walk.haltedBy) {
    const { code, cause } = walk.haltedBy;
    const state = RESUMABLE.has(code) ? "released" : "failed";
    return { state, error: diagnose(program, walk.haltedBy), open, ...(cause !== undefined && { cause }) };
  }
  if (!outcome || outcome.status === "cancelled" || root.cancelled) return { state: "cancelled" };
  if (outcome.status === "ok") {
    const { output, continued } = walk;
    return continued ? { state: "completed", output: null, continued } : { state: "completed", output };
  }
  const { code, message } = toStepError(outcome.error);
  const { at, step, fix } = outcome.error;
  const diagnostic = diagnose(program, { code: code as Code, message, fix, at, step });
  return { state: "failed", error: diagnostic, open, thrown: copyThrown(outcome.error.value, root) };
}
