/** The public types for submitting actions and following their goals. */
import type { GoalEvent, GoalStatus } from "../contract/goal-shapes.ts";
import type { CancelMode } from "../contract/goal.ts";
import type { CallTarget } from "../../endpoints/client/call-target.ts";
import type { TraceContext } from "../../endpoints/contract/wire/envelope.ts";
import type { MadeForOption } from "../../endpoints/contract/wire/made-for.ts";

/** Options of `submit`. */
export type SubmitOptions = TraceContext &
  MadeForOption & {
    /**
     * Up to 64 letters, digits, `_` or `-`. Submitting the same id and arguments again returns the same goal, and
     * different arguments fail with `conflict`. Default: a random id.
     */
    readonly id?: string | undefined;
    /** How long to wait for acceptance, in milliseconds. It does not limit the work. Default: 15,000. */
    readonly deadlineMs?: number | undefined;
    /** The actor that the command applies to, if it takes one. */
    readonly target?: CallTarget | undefined;
    /** Authorization data, such as a capability handle. It can only narrow what your credential allows. */
    readonly auth?: string;
  };

/** Aborting `signal` stops the wait and throws its reason. The goal continues. */
export type WaitOptions = { readonly signal?: AbortSignal | undefined };

/** An answer to a goal's checkpoint. */
export type GoalResumption = {
  readonly value?: unknown;
  /** Makes the action's `checkpoint()` throw. */
  readonly deny?: boolean | undefined;
  readonly note?: string | undefined;
  /** The token from the goal's status. Pass it to make sure that you do not answer a later checkpoint. */
  readonly checkpoint?: string | undefined;
};

/** One run of an action. Waiting continues across broker and service outages. */
export type Goal = {
  readonly endpoint: string;
  readonly id: string;
  /** Waits for the goal to finish and returns its data. Throws a `CotalError` unless it succeeded. */
  readonly result: (options?: WaitOptions) => Promise<unknown>;
  /** Waits for the goal to finish and returns its final status, whatever that is. */
  readonly outcome: (options?: WaitOptions) => Promise<GoalStatus>;
  /** Reads the current status. Throws `not-found` if no acceptance or rejection of the goal is stored. */
  readonly status: () => Promise<GoalStatus>;
  /**
   * Yields progress events from the start, or after the sequence `after`, and ends when the goal finishes. `onStatus`
   * receives the goal's status each time that all stored events have been read.
   */
  readonly events: (
    options?: WaitOptions & { readonly after?: number; readonly onStatus?: (status: GoalStatus) => void },
  ) => AsyncGenerator<GoalEvent, void>;
  /**
   * Asks the action to stop. The mode `graceful` waits for its handler, and `terminate` ends the goal at once. Throws
   * `failed-precondition` if the goal has already finished.
   */
  readonly cancel: (options?: { readonly mode?: CancelMode }) => Promise<GoalStatus>;
  /** Answers the checkpoint that the goal is waiting at. A second answer to it fails with `conflict`. */
  readonly resume: (answer?: GoalResumption) => Promise<void>;
};

/** Selects goals in `session.goals.list`. `since` is in epoch milliseconds. */
export type GoalFilter = {
  readonly endpoint?: string | undefined;
  readonly id?: string | undefined;
  readonly since?: number;
};

/** An actor's own goals. Available as `session.goals`. */
export type Goals = {
  /** Stores a request for an action and returns its goal once it is accepted. No instance needs to be running. */
  readonly submit: (endpoint: string, command: string, args: unknown, options?: SubmitOptions) => Promise<Goal>;
  /** Returns the handle of a goal that this actor submitted, in any process. */
  readonly open: (endpoint: string, id: string) => Goal;
  /** Yields the actor's goals, oldest first, without their results. */
  readonly list: (filter?: GoalFilter) => AsyncGenerator<GoalStatus, void>;
};
