/** Runs workflow programs in memory, with a host that records what it is asked to do. */
import { compile, STEPS } from "../../../shared/application/language.ts";
import {
  type EffectOutcome,
  type EffectRequest,
  type Execution,
  type JournalEntry,
  type Pins,
  type Program,
  type RunResult,
  type RunState,
  execute,
  foldJournal,
  parseScript,
  resolvePins,
} from "../../../shared/workflows/language/index.ts";
import { Simulator } from "../../../shared/workflows/language/simulation/simulator.ts";

export class TestHost extends Simulator {
  readonly performed: EffectRequest[] = [];
  readonly cancelled: string[] = [];
  /** The keys of effects that were performed without being pending in the journal. */
  readonly violations: string[] = [];
  readonly logs: { text: string; replayed: boolean }[] = [];
  run: RunState;
  /** The language in which a source is checked. By default a run of language 2 also reaches its run-time errors. */
  language: string | undefined;
  /** Appends fail once the journal has this many entries. */
  capacity = Infinity;
  /** May replace the outcome of an effect. */
  intercept: ((request: EffectRequest) => Promise<EffectOutcome> | undefined) | undefined;
  readonly #pending = new Map<number, string | undefined>();

  constructor(script: unknown = {}, pins: Partial<Pins> = {}) {
    super(STEPS, parseScript(script), 0, true);
    const input = { endpoint: "com.example.echo" };
    this.run = { runId: "run", pins: resolvePins("run", 0, pins), input, journal: this.journal };
  }

  override append(entry: JournalEntry): Promise<void> {
    if (this.journal.length >= this.capacity) return Promise.reject(new Error("the journal is full"));
    this.#pending.set(entry.seq, entry.state === "pending" ? entry.requestId : undefined);
    return super.append(JSON.parse(JSON.stringify(entry)) as JournalEntry);
  }

  override perform(request: EffectRequest): Promise<EffectOutcome> {
    if (![...this.#pending.values()].includes(request.requestId)) this.violations.push(request.key);
    this.performed.push(request);
    return this.intercept?.(request) ?? super.perform(request);
  }

  override cancel(request: EffectRequest): Promise<EffectOutcome | undefined> {
    this.cancelled.push(request.key);
    return super.cancel(request);
  }

  log({ text, replayed }: { text: string; replayed: boolean }): void {
    this.logs.push({ text, replayed });
  }

  start(program: string | Program): Execution {
    const compiled = typeof program === "string" ? compile(program, undefined, this.language) : program;
    return execute(compiled, this.run, this);
  }

  /** Starts or resumes the run, and waits for its end. */
  finish(program: string | Program): Promise<RunResult> {
    return this.drive(this.start(program));
  }

  /** The status of each step by key. */
  statuses(): Record<string, string> {
    return Object.fromEntries([...foldJournal(this.journal)].map(([key, { status }]) => [key, status ?? "pending"]));
  }
}

/** Returns a run's output, or else its error code or state. */
export function outcomeOf(result: RunResult): unknown {
  if (result.state === "completed") return result.output;
  return "error" in result ? result.error.code : result.state;
}

export async function evaluate(source: string, script?: unknown, pins?: Partial<Pins>): Promise<unknown> {
  return outcomeOf(await new TestHost(script, pins).finish(source));
}
