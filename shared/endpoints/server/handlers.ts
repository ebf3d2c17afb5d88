/** Handler types, inferred from a cluster's declaration. */
import type { z } from "zod";
import type { Args, ClusterDeclaration, Command, CommandName, Result } from "../contract/schema/declare.ts";
import type { EndpointSession } from "../contract/endpoint-session.ts";
import type { BodyTarget, TraceContext } from "../contract/wire/envelope.ts";
import type { Caller } from "../../core/contract/principals.ts";
import type { Requester } from "../contract/wire/made-for.ts";

/** The second argument of a command's handler. */
export type CallContext = TraceContext & {
  readonly caller: Caller;
  /** The authenticated caller, as `owner.actor`. */
  readonly from: string;
  /**
   * Finds whom the call is for: the requester of the work that it is made for, or else the caller. Await it before you
   * change anything, because its errors tell the caller that nothing ran. It throws `failed-precondition` if that work is
   * not the caller's or has ended, and `unavailable` if the space cannot confirm it now. In an action, it waits instead.
   * @example const { id } = await call.requester();
   */
  readonly requester: () => Promise<Requester>;
  readonly requestId: string;
  /** The actor that a targeted command applies to, already validated by the endpoint's `checkTarget` option. */
  readonly target: BodyTarget | undefined;
  /** Aborted at the caller's deadline. */
  readonly signal: AbortSignal;
  /** The W3C trace context, if the caller sent one. Pass it to the calls that the handler makes. */
  readonly traceparent: string | undefined;
};

/** Serves one session. It starts once the caller has joined, and the session closes after it returns or throws. */
export type SessionFunction = (session: EndpointSession) => Promise<void>;

/** The second argument of the handler of a command from `defineSession`. */
export type SessionContext<Offer = unknown> = CallContext & {
  /** Opens the session. Return its result from the handler. To refuse the session, throw instead. */
  readonly accept: (run: SessionFunction) => Promise<Offer>;
};

/** Shown in the status of a waiting goal. */
export type WaitReason = { readonly prompt?: string | undefined; readonly checkpoint?: string | undefined };

/** Options of an action's `checkpoint`. */
export type CheckpointOptions<T> = {
  /** Counts from the first attempt that reaches the checkpoint. */
  readonly timeoutMs: number;
  /** The question to show. Default: the checkpoint's name. */
  readonly prompt?: string;
  /** An answer that does not match is refused, and the goal keeps waiting. */
  readonly schema?: z.ZodType<T>;
  /** Asks the caller's owner through `cotal approvals`. To answer, the caller needs the scope `approve`. */
  readonly approval?: boolean;
};

/** The second argument of an action's handler. After a crash the handler starts again, so it must be safe to repeat. */
export type ActionContext = Omit<CallContext, "signal"> & {
  /** Chosen by the caller, and unique only among its own goals. */
  readonly goalId: string;
  /** The submission's stream sequence. It is the same in every attempt. */
  readonly seq: number;
  /** The `auth` option of the submission, such as a proof of payment. */
  readonly auth?: string | undefined;
  /** Epoch milliseconds. */
  readonly acceptedAt: number;
  /** Starts at 1. A higher number means that an earlier attempt may have done some of the work. */
  readonly attempt: number;
  /**
   * Aborted when this attempt must stop, with a `CotalError` as the reason. The code `unavailable` means that the goal
   * continues in another process. Any other, such as `cancelled`, means that the goal is ending.
   */
  readonly signal: AbortSignal;
  /** Sends up to 16 KiB of JSON to the caller. Awaiting it is optional, and a broker failure only loses the event. */
  readonly progress: (data: unknown) => Promise<void>;
  /** Marks the goal as `waiting` until the promise settles. It does not count against `maxGoals` meanwhile. */
  readonly waitFor: <T>(promise: Promise<T>, reason?: WaitReason) => Promise<T>;
  /**
   * Waits for the caller's answer, which later attempts get without asking again. `name` must be unique in the goal.
   * Throws `expired` after the timeout, and `permission-denied` if the answer is a denial.
   */
  readonly checkpoint: <T = unknown>(name: string, options: CheckpointOptions<T>) => Promise<T>;
};

/**
 * Runs before every handler, with parsed arguments. Use it for checks that all commands share, such as a budget. Throw
 * a `CotalError` to reject the request with outcome `not-executed`. It runs in this process.
 */
export type Guard = (command: string, args: unknown, call: CallContext) => Promise<void>;

/** Throw a `CotalError` to fail the request. The caller receives its `outcome`, or `unknown` if it has none. */
export type Handler = (args: never, call: CallContext) => Promise<unknown>;

/** One handler per command, except for pools. Each takes parsed arguments and returns a JSON-serializable result. */
export type Handlers<C extends ClusterDeclaration> = {
  readonly [N in CommandName<C> as Command<C, N> extends { readonly pool: object } ? never : N]: (
    args: Args<C, N>,
    call: Command<C, N> extends { readonly class: "journal" }
      ? ActionContext
      : Command<C, N> extends { readonly session: true }
        ? SessionContext<Result<C, N>>
        : CallContext,
  ) => Promise<Result<C, N>>;
};

/** Handlers by command name, across all clusters. */
export type HandlerTable = Readonly<Record<string, Handler>>;

/**
 * Type-checks handlers against their cluster. To serve several clusters, spread the results into one object.
 * @see docs/services/endpoints.md#serve-it
 */
export function handlersOf<C extends ClusterDeclaration>(_cluster: C, handlers: Handlers<C>): HandlerTable {
  // A journal command's handler is only ever called with an `ActionContext`.
  return handlers as unknown as HandlerTable;
}
