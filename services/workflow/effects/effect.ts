/** The interface between the dispatcher and each kind of effect. */
import type {
  EffectKind,
  EffectOutcome,
  EffectRequest,
  JournalEntry,
} from "../../../shared/workflows/language/types.ts";
import type { Json } from "../../../shared/core/contract/canonical.ts";
import type { RunRow, Wake } from "../../../shared/workflows/rows/runs.ts";
import type { LoadedRun } from "../runs/loaded-run.ts";

/** `entries` grows as the journal does. */
export type EffectContext = LoadedRun & { readonly entries: readonly JournalEntry[] };

/** An effect's outcome, or the time or messages that it is waiting for. */
export type Progress = EffectOutcome | Waiting;
/** `retry` says why the effect waits, if it will try again after a failure. */
export type Waiting = Wake & { readonly status: "waiting"; readonly retry?: RunRow["retry"] };

/** What the journal says about a step. It must be enough to stop it, because the program may no longer replay. */
export type RecordedStep = { readonly requestId: string; readonly external: Json | undefined };

/** An effect keeps no state in memory: any host may call any of these again, at any time. */
export type Effect<K extends EffectKind> = {
  /** Returns what to record with the pending step, as its `external`. */
  prepare?(run: EffectContext, request: EffectRequest<K>): Promise<Json> | undefined;
  /** Starts the effect if necessary, and reports its progress. */
  advance(run: EffectContext, request: EffectRequest<K>): Promise<Progress>;
  /**
   * Reports progress without starting anything. Called before `stop`, so that an effect that has already ended, for
   * example while the run was unloaded, keeps its outcome and can still win a `race`.
   */
  peek?(run: EffectContext, request: EffectRequest<K>): Promise<Progress | undefined>;
  stop?(run: EffectContext, step: RecordedStep): Promise<void>;
  /**
   * Like `stop`, but waits until the work is over. Only the `StepNotes` of its outcome are used. Any request that this
   * host had in flight has ended.
   */
  windDown?(run: EffectContext, request: EffectRequest<K>, cancelledAt: number): Promise<Progress>;
  /** Whether the effect changes nothing, and so needs no `windDown`. */
  isReadOnly?(run: EffectContext, request: EffectRequest<K>): Promise<boolean>;
};

/** `result` must have been parsed from JSON. */
export const succeeded = (result: unknown, endedAt?: number): Extract<EffectOutcome, { status: "ok" }> =>
  endedAt === undefined
    ? { status: "ok", result: (result ?? null) as Json }
    : { status: "ok", result: (result ?? null) as Json, endedAt };

export const waiting = (wake: Wake): Waiting => ({ status: "waiting", ...wake });

/** The outcomes of `windDown`. */
export const STOPPED: EffectOutcome = succeeded(null);
export const UNCONFIRMED: EffectOutcome = { ...succeeded(null), unconfirmed: true };
