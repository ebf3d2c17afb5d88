/**
 * A branch: one sequential thread of a program, with its own clock, step counters and random numbers. All branches of
 * one execution of the program share a `Walk`.
 */
import { toCotalError } from "../../../core/contract/errors.ts";
import { isCode } from "../codes.ts";
import { type Position, truncate } from "../diagnostics.ts";
import { LIMITS } from "../limits.ts";
import { STANDARD_LANGUAGE } from "../pins.ts";
import { type Eventual, after, recover } from "../runtime/eventual.ts";
import { Halt, type Meter } from "../runtime/meter.ts";
import {
  type Context,
  ProgramError,
  type Value,
  describe,
  isFatal,
  isPrimitive,
  isRecord,
  withoutGetters,
} from "../runtime/values.ts";
import { START } from "../syntax/tree.ts";
import type { StepError } from "../types.ts";
import type { Walk } from "./walk.ts";

/** Unwinds a cancelled branch at its next effect. A program cannot catch it. */
export const CANCELLED = new Error("the branch was cancelled");

export type BranchOutcome<T> =
  | { readonly status: "ok"; readonly value: T }
  | { readonly status: "failed"; readonly error: ProgramError }
  | { readonly status: "cancelled" };

type Ending = BranchOutcome<unknown>["status"];

export type CleanUp = {
  /** The `seq` of its step, which orders the clean-ups of different branches. */
  readonly seq: number;
  /** With `until: "run"`: a branch that succeeds passes it on to its parent instead of running it. */
  readonly outlivesBranch: boolean;
  /** Whether the journal shows that it started after its branch's last step. */
  readonly hasStarted: boolean;
  /** Runs it, given how the code of the branch that now has it ended. Resolves with its error, if it failed. */
  readonly run: (ending: Ending, owner: Branch) => Promise<ProgramError | undefined>;
};

const BRANCH_BYTES = 2048;
let branchesStarted = 0;

export class Branch implements Context {
  readonly walk: Walk;
  readonly meter: Meter;
  readonly standard: boolean;
  readonly legacy: boolean;
  readonly revision: number;
  /** Identifies the branch within the run: its scope's step key plus its own key. Empty for the root branch. */
  readonly path: string;
  /** How many steps of each kind and name this branch has begun. The count is the `#N` in the next step's key. */
  readonly occurrences = new Map<string, number>();
  /** What `cotal.defer` has registered in this branch. Once that has succeeded, only those that outlive it. */
  readonly cleanUps: CleanUp[] = [];
  /** In the standard language: the outer values that this branch has passed to steps. See `freezeArguments`. */
  readonly passed = new Set<Value>();
  /** 0 outside concurrent scopes, and otherwise above that of every earlier branch, whose values it so cannot own. */
  depth = 0;
  calls = 0;
  at: Position = START;
  fatal?: ProgramError;
  inHandler = false;
  /** True if it failed, and `Promise.allSettled` or `any` has made a result of its error. */
  rejected = false;
  /** The run clock: the latest end of a step that this branch has awaited. */
  clock: number;
  /** How many random numbers this branch has generated. */
  draws = 0;
  /** The `seq` of this branch's latest step. */
  lastSeq = -1;
  /** True inside a scope that the journal records as finished, where no new step may start. */
  replaying = false;
  cancelled = false;
  /** True if it was cancelled while it waited for its turn in a scope. It has then done nothing to clean up. */
  cancelledInQueue = false;
  /** Interrupts whatever the branch is waiting for. */
  onCancel: (() => void) | undefined;
  /** How many scopes enclose this branch. */
  #nesting = 0;
  #parent: Branch | undefined;
  #wokeAt = -Infinity;

  constructor(walk: Walk, path = "") {
    this.walk = walk;
    this.meter = walk.meter;
    this.standard = walk.run.pins.languageVersion === STANDARD_LANGUAGE;
    this.revision = walk.run.pins.revision;
    this.legacy = this.revision === 0;
    this.path = path;
    this.clock = walk.run.pins.startedAt;
  }

  child(path: string): Branch {
    if (this.#nesting >= LIMITS.scopeDepth) throw new Halt("L4101", `more than ${LIMITS.scopeDepth} scopes are nested`);
    this.meter.allocate(BRANCH_BYTES);
    const { calls, at, clock, replaying, cancelled } = this;
    const child = new Branch(this.walk, path);
    child.cancelledInQueue = this.cancelledInQueue;
    child.inHandler = this.inHandler;
    child.#parent = this;
    child.#wokeAt = this.#wokeAt;
    child.#nesting = this.#nesting + 1;
    return Object.assign(child, { calls, at, clock, replaying, cancelled, depth: ++branchesStarted });
  }

  /** Whether a clean-up may undo this branch's steps. */
  get hasCleanUps(): boolean {
    return this.cleanUps.length > 0 || (this.#parent?.hasCleanUps ?? this.walk.run.parentCleansUp === true);
  }

  addCleanUp(cleanUp: CleanUp): void {
    this.cleanUps.push(cleanUp);
    // A migration must not add steps to a branch that has begun to clean up, and may have released its lock.
    if (cleanUp.hasStarted) this.replaying = true;
  }

  /** Resolves with the clean-up's error, if it failed. */
  async runCleanUp({ run }: CleanUp, ending: Ending): Promise<ProgramError | undefined> {
    const ran = this.walk.haltedBy ? undefined : await this.#attempt(() => run(ending, this));
    return ran?.status === "ok" ? ran.value : undefined;
  }

  /** The time that the program reads. It is later than `clock` if the host was late for a step, as after an outage. */
  get time(): number {
    return Math.max(this.clock, this.#wokeAt);
  }

  advanceClock(time: number | undefined, wokeAt = -Infinity): void {
    this.#wokeAt = Math.max(this.#wokeAt, wokeAt);
    if (time !== undefined && time > this.clock) this.clock = time;
  }

  cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    this.onCancel?.();
  }

  /** Resolves with undefined if the branch is cancelled first. */
  untilCancelled<T>(promise: Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      this.onCancel = () => resolve(undefined);
      if (this.cancelled) resolve(undefined);
      promise.then(resolve, reject);
    });
  }

  /** Runs the branch's code and then its clean-ups, and never throws. */
  run<T>(body: () => Eventual<T>): Eventual<BranchOutcome<T>> {
    return after(this.#attempt(body), (outcome) => (this.cleanUps.length === 0 ? outcome : this.#cleanUp(outcome)));
  }

  /** A failed clean-up fails a branch that had succeeded. It does not stop the other clean-ups. */
  async #cleanUp<T>(ending: BranchOutcome<T>): Promise<BranchOutcome<T>> {
    let outcome = ending;
    const status = this.rejected ? "failed" : ending.status;
    for (const cleanUp of this.cleanUps.splice(0).reverse()) {
      if (cleanUp.outlivesBranch && status === "ok") {
        this.cleanUps.unshift(cleanUp);
        continue;
      }
      const error = await this.runCleanUp(cleanUp, status);
      if (outcome.status === "ok" && error) outcome = { status: "failed", error };
    }
    if (outcome.status === "ok" && this.#parent !== undefined) return outcome;
    // Those that last until the run ends also learn that one of the other clean-ups has failed.
    const final = outcome.status;
    for (const cleanUp of this.cleanUps.splice(0).reverse()) {
      const error = await this.runCleanUp(cleanUp, final);
      if (outcome.status === "ok" && error) outcome = { status: "failed", error };
    }
    return outcome;
  }

  /** Anything but a program's error or cancellation halts the walk. */
  #attempt<T>(body: () => Eventual<T>): Eventual<BranchOutcome<T>> {
    return recover<BranchOutcome<T>>(
      () => after(body(), (value) => ({ status: "ok", value })),
      (thrown) => {
        if (thrown === CANCELLED) return this.fatal ? { status: "failed", error: this.fatal } : { status: "cancelled" };
        const error = thrown instanceof ProgramError ? thrown : toHalt(thrown);
        error.at ??= this.at;
        if (error instanceof ProgramError) return { status: "failed", error };
        this.walk.halt(error);
        return { status: "cancelled" };
      },
    );
  }
}

function toHalt(cause: unknown): Halt {
  if (cause instanceof Halt) return cause;
  // V8 reports a stack overflow as a `RangeError`. L4101 means "nested too deeply".
  if (cause instanceof RangeError) return new Halt("L4101", undefined, { cause });
  return new Halt("L4000", `the workflow engine failed: ${toCotalError(cause).message}`, { cause });
}

/** The `kind` of a fatal error in the entry of a step whose code a replay skips. */
export const FATAL_KIND = "uncatchable";

export const hasFailedFatally = (outcome: BranchOutcome<unknown>, branch: Branch): boolean =>
  outcome.status === "failed" && isFatal(outcome.error, branch);

/** Summarises a thrown value, which can be anything, for the journal and for people. */
export function toStepError({ value }: ProgramError): StepError {
  const { code, kind, message } = isRecord(value)
    ? withoutGetters(value)
    : { code: undefined, kind: undefined, message: value };
  const fallback = `the program threw ${isPrimitive(value) ? String(value) : `${describe(value)} without a message`}`;
  return {
    code: isCode(code) ? code : "L4000",
    kind: typeof kind === "string" ? truncate(kind, 64) : "scope-fault",
    message: truncate(typeof message === "string" ? message : fallback),
  };
}
