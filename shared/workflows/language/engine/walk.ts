/**
 * The state of a walk: one execution of a program from its first line, over the journal so far.
 *
 * Invariants
 * 1. The host is asked to perform or cancel an effect only when every earlier entry is durable. No other append is
 *    awaited, so a step's settled entry and the next step's pending entry share a round trip.
 * 2. After `halt`, nothing more is appended, performed or cancelled.
 * 3. After a resume, no branch starts an effect until all branches have replayed their recorded steps. Otherwise a
 *    branch that has already lost a race could act before the winner has been replayed.
 */
import type { StepTable } from "../library/step-table.ts";
import type { Json } from "../../../core/contract/canonical.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../core/contract/errors.ts";
import { nextMacrotask } from "../runtime/eventual.ts";
import { Halt, Meter } from "../runtime/meter.ts";
import { MemoryShare } from "../runtime/shared-memory.ts";
import type { EffectRequest, Host, JournalEntry, RunState } from "../types.ts";
import { Agents } from "./agents.ts";
import { foldJournal } from "./journal.ts";

/**
 * The findings of a dry walk: a replay that only inspects the journal, for example to plan a migration. It appends
 * nothing, and each branch stops at its first unsettled effect.
 */
export type Trace = {
  /** Whether to also replay the branches that a settled scope cancelled, such as the losers of a race. */
  readonly enterLosers: boolean;
  /** The source line and input of each step that the walk reached, by step key. */
  readonly reached: Map<string, { readonly line: number; readonly file: string | undefined; readonly input: Json }>;
  /** The paths of branches whose steps need no replay. */
  readonly skipped: Set<string>;
};

export const never = (): Promise<never> => new Promise(() => undefined);

export class Walk {
  readonly run: RunState;
  readonly host: Host;
  readonly steps: StepTable;
  readonly trace: Trace | undefined;
  readonly meter: Meter;
  readonly agents = new Agents();
  /** The journal as it was when the walk began. */
  readonly recorded: ReadonlyMap<string, JournalEntry>;
  /** The `seq` of the last recorded step of each branch, by the branch's path (an entry's `scope`). */
  readonly lastSeqByPath = new Map<string, number>();
  /** The effects that may be active at the host, by key. */
  readonly open = new Map<string, EffectRequest>();
  /** The open effects whose result a branch is now awaiting from the host. */
  readonly performing = new Set<EffectRequest>();
  /**
   * A run that is refused memory is stopped and resumed later. During an endpoint call that would leave the call's
   * outcome unknown, so such a run may also use the process's memory reserve.
   */
  readonly memory = new MemoryShare(() => [...this.open.values()].some(({ kind }) => kind === "call"));
  readonly halted = Promise.withResolvers<void>();
  haltedBy: Halt | undefined;
  programHash = "";
  output: Json = null;
  /** Set by `cotal.continueAsNew`. */
  continued: { readonly input: Json } | undefined;
  /** Resolves when every append so far has succeeded or failed. */
  appended: Promise<void> = Promise.resolve();
  #nextSeq = 0;
  /** Appends, brief host calls and `allBlocked` waits in progress. The run is not waiting while there are any. */
  #busy = 0;
  #replayed: Promise<void> | undefined;

  constructor(run: RunState, host: Host, steps: StepTable, trace?: Trace) {
    this.run = run;
    this.host = host;
    this.steps = steps;
    this.trace = trace;
    this.meter = new Meter(run.pins, (bytes) => this.#reserveMemory(bytes));
    this.recorded = foldJournal(run.journal);
    for (const entry of this.recorded.values()) {
      this.#nextSeq = Math.max(this.#nextSeq, entry.seq + 1);
      this.lastSeqByPath.set(entry.scope, Math.max(entry.seq, this.lastSeqByPath.get(entry.scope) ?? 0));
      this.agents.register(entry);
    }
  }

  get isWaiting(): boolean {
    return this.#busy === 0 && this.meter.yielding === 0 && this.performing.size > 0 && !this.haltedBy;
  }

  halt(reason: Halt): void {
    this.haltedBy ??= reason;
    this.meter.interrupt = this.haltedBy;
    this.memory.release();
    this.halted.resolve();
  }

  assertRunning(): void {
    if (this.haltedBy) throw this.haltedBy;
  }

  takeSeq(): number {
    const { effectCeiling } = this.run.pins;
    if (this.#nextSeq >= effectCeiling) throw new Halt("L4009", `the run reached its limit of ${effectCeiling} steps`);
    return this.#nextSeq++;
  }

  append(entry: JournalEntry): void {
    this.assertRunning();
    this.appended = this.#store(entry, this.appended);
  }

  /** Calls the host for something brief, during which the run does not count as waiting. */
  async callHost<T>(step: string, call: () => Promise<T>): Promise<T> {
    this.assertRunning();
    this.#busy += 1;
    try {
      return await call();
    } catch (cause) {
      throw hostFailure(step, cause);
    } finally {
      this.#busy -= 1;
    }
  }

  /** Resolves once all branches have replayed their recorded steps (invariant 3). */
  replayed(): Promise<void> {
    return (this.#replayed ??= this.allBlocked());
  }

  /** Resolves when no branch is running pure code or replaying. */
  async allBlocked(): Promise<void> {
    this.#busy += 1;
    do await nextMacrotask();
    while (this.meter.yielding > 0);
    this.#busy -= 1;
  }

  #reserveMemory(bytes: number): void {
    if (this.memory.growTo(bytes)) return;
    const cause = notExecuted(
      ErrorCode.ResourceExhausted,
      "other runs are using the workflow host's memory",
      "try again later, or start another workflow host",
    );
    this.halt(new Halt("L5012", cause.message, { cause }));
    this.assertRunning();
  }

  async #store(entry: JournalEntry, previous: Promise<void>): Promise<void> {
    this.#busy += 1;
    try {
      await this.host.append(entry);
    } catch (cause) {
      // This replaces any other reason: a run must not be reported as failed on the basis of an entry that was lost.
      if (this.haltedBy?.code !== "L5010") this.haltedBy = undefined;
      this.halt(new Halt("L5010", `cannot append to the journal: ${toCotalError(cause).message}`, { cause }));
    }
    await previous;
    this.#busy -= 1;
  }
}

export function hostFailure(step: string, cause: unknown): Halt {
  return new Halt("L5012", `the host released the run: ${toCotalError(cause).message}`, { step, cause });
}
