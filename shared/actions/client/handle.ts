/**
 * Builds the `Goal` object with which a caller awaits, follows, cancels or resumes one goal. It keeps no state of its
 * own, so any process of the same actor can open another.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { backoffDelay } from "../../core/async/backoff.ts";
import { GOAL_DETAIL, type GoalAnswer, type GoalArgs, GoalStatus } from "../contract/goal-shapes.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../core/contract/errors.ts";
import { assertExactJson } from "../../core/contract/exact-json.ts";
import { ENVELOPE_VERSION, replyError } from "../../endpoints/contract/wire/envelope.ts";
import { OUTCOME_DETAIL } from "../contract/goal.ts";
import { GoalCommand, type Submitter, progressFilter } from "../contract/subjects.ts";
import { callOn } from "../../endpoints/client/caller.ts";
import type { RequestTransport } from "../../endpoints/client/transport.ts";
import { type Notices, isFinal } from "./notices.ts";
import type { Goal, WaitOptions } from "./types.ts";

export type GoalDeps = {
  readonly nc: NatsConnection;
  readonly transport: RequestTransport;
  readonly submitter: Submitter;
  readonly watch: Notices;
  readonly read: (args: GoalArgs, deadlineMs?: number) => Promise<GoalAnswer>;
};

export const POLL = { baseMs: 400, capMs: 5000 };

const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.Unavailable,
  ErrorCode.DeadlineExceeded,
  ErrorCode.ResourceExhausted,
]);

/** Returns `undefined` instead of throwing if the failure is transient and the connection is still open. */
export async function unlessTransient<T>(nc: NatsConnection, pending: Promise<T>): Promise<T | undefined> {
  try {
    return await pending;
  } catch (thrown) {
    if (thrown instanceof CotalError && TRANSIENT.has(thrown.code) && !nc.isClosed()) return undefined;
    throw thrown;
  }
}

type GoalEnd = Pick<GoalStatus, "state" | "error" | "data">;

/** Whether the handler of a finished goal ran. */
function outcomeOf({ state, error, data }: GoalEnd): Outcome {
  const stated = error?.details?.find(({ kind }) => kind === OUTCOME_DETAIL)?.["outcome"];
  if (state === "rejected" || stated === Outcome.NotExecuted) return Outcome.NotExecuted;
  if (state === "succeeded") return Outcome.Executed;
  // A failed goal has data only if retention has replaced its error. A goal can reach the other states in its queue.
  const hasHandlerFailed = state === "failed" && stated === undefined && data === undefined;
  return hasHandlerFailed ? Outcome.Executed : Outcome.Unknown;
}

/** The error for a goal that did not succeed. Its details include the goal's id and state. */
export function goalFailure(status: GoalEnd & Pick<GoalStatus, "endpoint" | "id">): CotalError {
  const { endpoint, id, state, error } = status;
  const cause = error ?? { code: ErrorCode.Internal, message: `the goal ended as ${state}` };
  const outcome = outcomeOf(status);
  // The detail is dropped, because it would be false for another goal whose handler throws this error.
  const ownDetails = (cause.details ?? []).filter(({ kind }) => kind !== OUTCOME_DETAIL);
  const details = [...ownDetails, { kind: GOAL_DETAIL, endpoint, id, state }];
  return replyError({ v: ENVELOPE_VERSION, id, ok: false, error: { ...cause, outcome, details } });
}

/**
 * `isNew` means that the goal was just created. The provisioner will then probably push its result as a notice
 * (`notices.ts`), so the first poll is delayed.
 */
export function openGoal(deps: GoalDeps, endpoint: string, id: string, isNew = false): Goal {
  const { nc, transport } = deps;
  const read = async (eventsAfter?: number): Promise<GoalAnswer & { status: GoalStatus }> => {
    const { status, ...page } = await deps.read({ endpoint, id, eventsAfter });
    if (status !== undefined) return { status, ...page };
    const next = "list your goals with cotal goal list; a new submission appears once it is decided";
    throw notExecuted(ErrorCode.NotFound, `you have no goal ${id} at ${endpoint}`, next);
  };
  const send = async (command: string, args: object): Promise<unknown> =>
    (await callOn(transport)(endpoint, command, args)).data;

  const outcome = async ({ signal }: WaitOptions = {}): Promise<GoalStatus> => {
    const watch = deps.watch(endpoint, id);
    try {
      for (let polls = 0; ; polls += 1) {
        await watch.changed(polls === 0 && !isNew ? 0 : backoffDelay(POLL, polls), signal);
        const notice = watch.latest();
        const status = notice && isFinal(notice) ? notice : (await unlessTransient(nc, read()))?.status;
        if (status !== undefined && isFinal(status)) return status;
      }
    } finally {
      watch.stop();
    }
  };

  const events: Goal["events"] = async function* ({ signal, after = 0, onStatus } = {}) {
    const watch = deps.watch(endpoint, id);
    // A live event only triggers a read. Reading from the stream gives every event once and in order.
    const filter = progressFilter(transport.space, { ...deps.submitter, endpoint, goalId: id });
    const live = nc.subscribe(filter, { callback: watch.wake });
    try {
      for (let cursor = after, polls = 0; ; polls += 1) {
        const page = await unlessTransient(nc, read(cursor));
        for (const event of page?.events ?? []) {
          [cursor, polls] = [event.seq, 0];
          yield event;
        }
        if (page !== undefined && page.cursor === undefined) {
          onStatus?.(page.status);
          if (isFinal(page.status)) return;
        }
        cursor = page?.cursor ?? cursor;
        await watch.changed(page?.cursor === undefined ? backoffDelay(POLL, polls) : 0, signal);
      }
    } finally {
      live.unsubscribe();
      watch.stop();
    }
  };

  return {
    endpoint,
    id,
    outcome,
    events,
    status: async () => (await read()).status,
    result: async (options) => {
      const status = await outcome(options);
      // A goal that succeeded has an error only if retention has removed its result.
      if (status.state === "succeeded" && status.error === undefined) return status.data;
      throw goalFailure(status);
    },
    cancel: async ({ mode } = {}) => GoalStatus.parse(await send(GoalCommand.Cancel, { goalId: id, mode })),
    resume: async ({ checkpoint, ...answer } = {}) => {
      assertExactJson(answer.value, "value");
      const token = checkpoint ?? (await read()).status.checkpoint;
      if (token !== undefined) {
        await send(GoalCommand.Resume, { ...answer, token });
        return;
      }
      const next = `see its state with cotal goal show ${id}`;
      throw notExecuted(ErrorCode.FailedPrecondition, `the goal ${id} is not waiting at a checkpoint`, next);
    },
  };
}
