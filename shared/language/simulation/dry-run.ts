/** Simulates a whole workflow run, with scripted answers and a virtual clock instead of real agents and endpoints. */
import type { Json } from "../../protocol/base/canonical.ts";
import { execute } from "../execute.ts";
import { describeSteps } from "../history.ts";
import { resolvePins } from "../pins.ts";
import type { Program } from "../program.ts";
import type { Diagnostic, EffectRequest, Host, RunResult, StepView } from "../types.ts";
import { type Script, placeholder } from "./script.ts";
import { Simulator } from "./simulator.ts";

export type SimulationOptions = {
  readonly input?: Json | undefined;
  readonly script?: Script | undefined;
  /** Gives unscripted steps a successful placeholder answer instead of failing with L6001. */
  readonly defaults?: boolean | undefined;
  readonly seed?: string | undefined;
  readonly startedAt?: number | undefined;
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
  readonly result: RunResult;
  readonly steps: readonly StepView[];
  readonly logs: readonly SimulatedLog[];
  /** The virtual time that passed, in milliseconds. */
  readonly elapsed: number;
  /** Entries of the script that no step used. */
  readonly unused: readonly string[];
};

export async function dryRun(program: Program, options: SimulationOptions = {}): Promise<Simulation> {
  const { input = null, script = new Map<string, never>(), defaults, seed, startedAt = 0 } = options;
  const runId = "simulation";
  const simulator = new Simulator(script, startedAt, defaults);
  const logs: SimulatedLog[] = [];
  let afterSteps = 0;
  const host: Host = {
    now: () => simulator.now(),
    perform: (request) => simulator.perform(request),
    cancel: (request) => simulator.cancel(request),
    append: (entry) => {
      afterSteps = Math.max(afterSteps, entry.seq + 1);
      return simulator.append(entry);
    },
    log: ({ text, line, at }) => logs.push({ text, line, at, afterSteps }),
  };
  const run = { runId, pins: resolvePins(runId, startedAt, { seed }), input, journal: simulator.journal };
  const result = await simulator.drive(execute(program, run, host));
  const { unscripted } = simulator;
  return {
    runId,
    // An unscripted step only suspends the run (`released`). Report that as a failure that names the step.
    result:
      unscripted && result.state === "released"
        ? { ...result, state: "failed", error: unscriptedError(result.error, unscripted) }
        : result,
    steps: await describeSteps(program, run),
    logs,
    elapsed: simulator.time - startedAt,
    unused: [...script.keys()].filter((label) => !simulator.uses.has(label)),
  };
}

function unscriptedError(refusal: Diagnostic, request: EffectRequest): Diagnostic {
  const label = request.name || request.kind;
  const example = JSON.stringify({ [label]: { result: placeholder(request) } });
  return {
    ...refusal,
    code: "L6001",
    message: `the simulation has no answer for the step ${label}`,
    fix: `pass --script '${example}', or --defaults for placeholder answers`,
  };
}
