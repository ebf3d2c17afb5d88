/** Simulates a whole workflow run, with scripted answers and a virtual clock instead of real agents and endpoints. */
import type { Json } from "../../../core/contract/canonical.ts";
import { CODES } from "../codes.ts";
import { LanguageError, diagnose } from "../diagnostics.ts";
import { keyOf } from "../engine/journal.ts";
import { failure } from "../engine/outcomes.ts";
import { execute } from "../execute.ts";
import { cleanUpFailures, describeSteps } from "../history.ts";
import { CHILD_LIMITS, resolvePins } from "../pins.ts";
import { type Program, compileWith } from "../program.ts";
import type { Diagnostic, EffectRequest, Host, RunResult, StepNotes, StepView } from "../types.ts";
import { type Script, labelFor, placeholder } from "./script.ts";
import { Simulator, childFailure } from "./simulator.ts";

export type SimulationOptions = {
  readonly input?: Json | undefined;
  readonly script?: Script | undefined;
  /** Gives unscripted steps a successful placeholder answer instead of failing with L6001. */
  readonly defaults?: boolean | undefined;
  readonly seed?: string | undefined;
  readonly startedAt?: number | undefined;
  readonly languageVersion?: string | undefined;
};

export type SimulatedLog = {
  readonly text: string;
  readonly line: number;
  readonly at: number;
  /** How many steps had begun. */
  readonly afterSteps: number;
};

export type Simulation = {
  readonly runId: string;
  /** As in a real run, the error also names the clean-ups that failed, even if the run completed. */
  readonly result: RunResult & { readonly error?: Diagnostic };
  readonly steps: readonly StepView[];
  readonly logs: readonly SimulatedLog[];
  /** The virtual time that passed, in milliseconds. */
  readonly elapsed: number;
  /** Entries of the script that no step used. */
  readonly unused: readonly string[];
};

/** What a simulated run shares with its children and with the runs that continue it. */
type Shared = {
  readonly script: Script;
  readonly defaults: boolean | undefined;
  readonly languageVersion: string | undefined;
  readonly uses: Map<string, number>;
  children: number;
  /** How many runs have been given an id after the first. */
  runs: number;
  /** The first step that had no answer, or an invalid one. */
  unscripted?: Diagnostic;
};
type Start = {
  readonly runId: string;
  readonly input: Json;
  readonly seed: string;
  readonly startedAt: number;
  readonly depth: number;
  readonly parent?: Simulator;
};
type Simulated = Pick<Simulation, "result" | "steps" | "logs" | "elapsed">;

const RUN_ID = "simulation";
const MAX_CONTINUATIONS = 100;

const nextRunId = (shared: Shared): string => `${RUN_ID}-${(shared.runs += 1)}`;

export async function dryRun(program: Program, options: SimulationOptions = {}): Promise<Simulation> {
  const { input = null, script = new Map<string, never>(), defaults, seed = RUN_ID, startedAt = 0 } = options;
  const shared: Shared = {
    script,
    defaults,
    languageVersion: options.languageVersion,
    uses: new Map(),
    children: 0,
    runs: 0,
  };
  const simulated = await simulateChain(program, { runId: RUN_ID, input, seed, startedAt, depth: 0 }, shared);
  const result = shared.unscripted ? simulated.result : withCleanUps(program, simulated.result, simulated.steps);
  return { runId: RUN_ID, ...simulated, result, unused: [...script.keys()].filter((label) => !shared.uses.has(label)) };
}

/** Simulates a run and those that continue it, on one timeline. */
async function simulateChain(program: Program, first: Start, shared: Shared): Promise<Simulated> {
  const steps: StepView[] = [];
  const logs: SimulatedLog[] = [];
  for (let count = 1, start = first; ; count += 1) {
    const run = await simulateRun(program, start, shared);
    const offset = (steps.at(-1)?.entry.seq ?? -1) + 1;
    for (const step of run.steps) steps.push({ ...step, entry: { ...step.entry, seq: step.entry.seq + offset } });
    for (const log of run.logs) logs.push({ ...log, afterSteps: log.afterSteps + offset });
    const at = start.startedAt + run.elapsed;
    const timeline = { steps, logs, elapsed: at - first.startedAt };
    const continued = run.result.state === "completed" ? run.result.continued : undefined;
    if (continued === undefined) return { ...timeline, result: run.result };
    if (count > MAX_CONTINUATIONS) {
      const message = `the simulation stopped after the run had continued ${MAX_CONTINUATIONS} times`;
      return {
        ...timeline,
        result: { state: "failed", error: diagnose(program, { code: "L6002", message }), open: [] },
      };
    }
    logs.push({ text: "Continued as a new run.", line: 0, at, afterSteps: (steps.at(-1)?.entry.seq ?? -1) + 1 });
    start = {
      ...first,
      runId: nextRunId(shared),
      input: continued.input,
      seed: `${first.seed}/${count}`,
      startedAt: at,
    };
  }
}

/** The failed clean-ups of a simulated child are in its step's `external`. */
function failedCleanUpsOf(steps: readonly StepView[]): string[] {
  const entries = steps.map(({ entry }) => {
    const notes = entry.kind === "child" && entry.status !== "cancelled" ? (entry.external as StepNotes | null) : null;
    return { ...entry, failedCleanUps: notes?.failedCleanUps ?? [] };
  });
  return [...new Set(cleanUpFailures(entries))];
}

function withCleanUps(program: Program, result: RunResult, steps: readonly StepView[]): Simulated["result"] {
  const own = "error" in result ? result.error : undefined;
  const failures = failedCleanUpsOf(steps).filter((message) => message !== own?.message);
  if (failures.length === 0) return result;
  const message = [...(own ? [own.message] : []), ...failures].join("; ");
  return { ...result, error: { ...(own ?? diagnose(program, { code: "L4104" })), message, cause: message } };
}

async function simulateRun(program: Program, start: Start, shared: Shared): Promise<Simulated> {
  const { runId, input, seed, startedAt } = start;
  const simulator = new Simulator(program.steps, shared.script, startedAt, shared.defaults, shared.uses);
  [simulator.runId, simulator.parent] = [runId, start.parent];
  const logs: SimulatedLog[] = [];
  let afterSteps = 0;
  const host: Host = {
    now: () => simulator.now(),
    prepare: (request) =>
      request.kind === "child" && labelFor(shared.script, request) === undefined
        ? simulateChild(program, request, { ...start, simulator }, shared)
        : undefined,
    perform: (request) => simulator.perform(request),
    cancel: (request) => simulator.cancel(request),
    append: (entry) => {
      // The program must not catch this error, which a real run never gets.
      if (entry.error?.code === "L6001") {
        const at = entry.line === undefined ? undefined : { line: entry.line, column: 0 };
        const fix = "correct the answer in the script";
        shared.unscripted ??= diagnose(program, {
          code: "L6001",
          message: entry.error.message,
          fix,
          at,
          step: keyOf(entry),
        });
        execution.release();
      }
      afterSteps = Math.max(afterSteps, entry.seq + 1);
      return simulator.append(entry);
    },
    log: ({ text, line, at }) => logs.push({ text, line, at, afterSteps }),
  };
  const run = {
    runId,
    pins: resolvePins(runId, startedAt, { seed, languageVersion: shared.languageVersion }),
    input,
    journal: simulator.journal,
  };
  const execution = execute(program, run, host);
  let result = await simulator.drive(execution);
  // An unscripted step only suspends the run (`released`). Report that as a failure that names the step.
  if (result.state === "released") {
    if (simulator.unscripted) shared.unscripted ??= unscriptedError(program, result.error, simulator.unscripted);
    if (shared.unscripted) result = { ...result, state: "failed", error: shared.unscripted };
  }
  return { result, steps: await describeSteps(program, run), logs, elapsed: simulator.time - startedAt };
}

/** Returns the child's outcome in the form of a scripted answer, or null if one of its steps has no answer. */
async function simulateChild(
  program: Program,
  { input: { input, source }, key, name, startedAt }: EffectRequest<"child">,
  parent: Start & { readonly simulator: Simulator },
  shared: Shared,
): Promise<Json> {
  if (parent.depth >= CHILD_LIMITS.depth || (shared.children += 1) > CHILD_LIMITS.count)
    return { error: failure("L4105").error };
  let child = program;
  try {
    if (source !== undefined) child = compileWith(program.steps, source, name, shared.languageVersion);
  } catch (error) {
    if (!(error instanceof LanguageError)) throw error;
    return { error: failure("L4000", `${error.message}; ${error.next}`, error.code).error };
  }
  const start = { runId: nextRunId(shared), input, seed: `${parent.seed}${key}`, startedAt, depth: parent.depth + 1 };
  const { result, steps, elapsed } = await simulateChain(child, { ...start, parent: parent.simulator }, shared);
  if (shared.unscripted) return null;
  const notes = { run: start.runId, after: elapsed, failedCleanUps: failedCleanUpsOf(steps) };
  if (result.state === "completed") return { ...notes, result: result.output };
  const thrown = result.state === "failed" ? result.thrown : undefined;
  return { ...notes, error: childFailure(start.runId, result.error ?? failure("L4000").error, thrown) };
}

function unscriptedError({ steps }: Program, refusal: Diagnostic, request: EffectRequest): Diagnostic {
  const label = request.name || request.kind;
  const example = JSON.stringify({ [label]: { result: placeholder(steps, request) } });
  const message = `the simulation has no answer for the step ${label}`;
  return {
    ...refusal,
    code: "L6001",
    title: CODES.L6001[0],
    message,
    cause: message,
    fix: `pass --script '${example}', or --defaults for placeholder answers`,
  };
}
