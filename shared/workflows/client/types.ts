/** The API for workflow runs. */
import type { BudgetOption } from "../contract/budget.ts";
import type { LanguageOption } from "../contract/language.ts";
import type * as shape from "../contract/shapes.ts";

/** Options of `Runs.result` and `Runs.follow`. */
export type FollowOptions = {
  /** Stops waiting. The run continues. */
  readonly signal?: AbortSignal;
  /** How long to keep retrying while no host answers, in milliseconds. Default: five minutes. */
  readonly outageMs?: number;
};

/**
 * A step started or ended, the program logged a line, or the run ended or paused. After a line with `continuedAs`, the
 * events are those of that run. A line with `approval` is the question of the run's budget, which has that id.
 */
export type RunEvent =
  | { readonly kind: "step"; readonly step: shape.RunStep }
  | { readonly kind: "log"; readonly text: string; readonly continuedAs?: string; readonly approval?: string }
  | { readonly kind: "end"; readonly run: shape.Run };

/** Starts and controls your workflow runs. Requires the capability `run`. */
export type Runs = {
  /**
   * Validates a program and starts a run. Resolves once the run is stored. If the reply is lost, it asks again for about
   * a minute, and starts no second run. With a `key`, the call itself is safe to repeat.
   */
  readonly start: (args: shape.StartArgs & LanguageOption & BudgetOption) => Promise<shape.Started>;
  /** Lists one page of runs, newest first. */
  readonly list: (filter?: shape.ListArgs) => Promise<shape.RunPage>;
  /** Reads a run's state, output and log. */
  readonly get: (runId: string, options?: Omit<shape.ShowArgs, "runId">) => Promise<shape.Run>;
  /** Reads one page of the timeline. `{ state: "pending" }` shows what the run is waiting for. */
  readonly steps: (runId: string, options?: Omit<shape.StepsArgs, "runId">) => Promise<shape.StepPage>;
  /**
   * Waits until the run, or the last run that continues it, ends or pauses. Outlasts restarts. Check `state`: a failed
   * run does not throw.
   */
  readonly result: (runId: string, options?: FollowOptions) => Promise<shape.Run>;
  /** Iterates over the run's progress from its start. The last event is `end`. */
  readonly follow: (runId: string, options?: FollowOptions) => AsyncIterable<RunEvent>;
  /** Answers an open checkpoint, or with the step `budget` the budget's question. Requires the capability `approve`. */
  readonly answer: (runId: string, answer?: Omit<shape.AnswerArgs, "runId">) => Promise<shape.Answered>;
  /** Appends a value to a topic of an unfinished run, for its `cotal.receive`. Returns the index of that signal. */
  readonly signal: (runId: string, topic: string, value: unknown) => Promise<number>;
  /** Ends a run, stops its steps and despawns its agents. Throws `failed-precondition` if it has already ended. */
  readonly cancel: (runId: string, reason?: string) => Promise<shape.RunSummary>;
  /** Continues a paused run. */
  readonly resume: (runId: string) => Promise<shape.RunSummary>;
  /** Replaces the program of an unfinished run, if the new one agrees with the recorded steps. */
  readonly migrate: (runId: string, args: Omit<shape.MigrateArgs, "runId">) => Promise<shape.Migrated>;
  /** Starts a new run that reuses this run's results from before a step. It handles a lost reply as `start` does. */
  readonly fork: (runId: string, args: Omit<shape.ForkArgs, "runId">) => Promise<shape.Started>;
  /** Deletes runs that ended more than this long ago, and returns their number. Only the operator may call it. */
  readonly prune: (olderThanMs: number) => Promise<number>;
  /** Creates or replaces a schedule. */
  readonly setSchedule: (args: shape.ScheduleSetArgs & LanguageOption & BudgetOption) => Promise<shape.Schedule>;
  /** Lists your schedules. */
  readonly schedules: () => Promise<shape.Schedule[]>;
  /** Deletes a schedule. Runs that it has started continue. An admin may name another `owner`. */
  readonly deleteSchedule: (
    schedule: string,
    options?: Pick<shape.ScheduleDeleteArgs, "owner">,
  ) => Promise<shape.Schedule>;
};
