/** Lets an SDK program that a manager runs take workflow turns. */
import { pause } from "../../core/async/wait.ts";
import { isCode } from "../../core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import { callBuiltin } from "../../endpoints/client/caller.ts";
import { LONG_POLL_DEADLINE_MS, retryTransient } from "../../endpoints/client/transient.ts";
import type { Session } from "../../sdk/session/types.ts";
import type { ProgramTurn, YieldedTurn } from "../contract/manager-shapes.ts";
import { MANAGER_CLUSTER } from "../contract/manager.ts";

/** How a program ends a turn. The default `status` is `done`. A turn with a `schema` needs `value` instead. */
export type TurnEnding = Omit<YieldedTurn, "id">;

/** The second argument of the callback of `takeTurns`. `signal` is aborted within a second of a cancellation. */
export type TurnControl = { readonly signal: AbortSignal };

const MAX_ERROR_LENGTH = 2000;
const CANCEL_POLL_MS = 500;

/**
 * Passes each `turn` and `ask` for this `agent: program` to `handle`, one at a time, until the session closes. If
 * `handle` throws, the turn fails. If the program crashes, it gets the turn again, with the same `id`.
 * @example await takeTurns(await connect(managedAgent()), async ({ prompt }) => ({ note: prompt.toUpperCase() }));
 */
export async function takeTurns(
  session: Pick<Session, "call" | "closed">,
  handle: (turn: ProgramTurn, control: TurnControl) => TurnEnding | Promise<TurnEnding>,
): Promise<void> {
  const closing = new AbortController();
  void session.closed.then(() => closing.abort());
  const send = (args: { ended?: YieldedTurn }) =>
    retryTransient(
      () => callBuiltin(session.call, MANAGER_CLUSTER, "turn-yield", args, { deadlineMs: LONG_POLL_DEADLINE_MS }),
      closing.signal,
    );
  const handleCancellable = async (turn: ProgramTurn): Promise<TurnEnding> => {
    const [cancelled, handled] = [new AbortController(), new AbortController()];
    const watch = async (): Promise<void> => {
      do await pause(CANCEL_POLL_MS, handled.signal);
      while (!handled.signal.aborted && (await send({})).turn?.id === turn.id);
      if (!handled.signal.aborted) cancelled.abort(notExecuted(ErrorCode.Cancelled, "the turn was cancelled"));
    };
    let watching: Promise<void> | undefined;
    const control = {
      // A program that does not use the signal makes no calls for it.
      get signal(): AbortSignal {
        watching ??= watch().catch((error: unknown) => cancelled.abort(error));
        return cancelled.signal;
      },
    };
    try {
      return await handle(turn, control);
    } finally {
      handled.abort();
    }
  };
  const take = async (turn: ProgramTurn): Promise<void> => {
    const { id } = turn;
    try {
      await send({ ended: JSON.parse(JSON.stringify({ ...(await handleCancellable(turn)), id })) as YieldedTurn });
    } catch (thrown) {
      const note = keepStart(thrown instanceof Error ? thrown.message : String(thrown), MAX_ERROR_LENGTH);
      await send({ ended: { id, status: "failed", note } }).catch((error: unknown) => {
        if (!isCode(error, ErrorCode.Cancelled)) throw error;
      });
    }
  };
  try {
    for (;;) {
      const { turn } = await send({});
      if (turn !== undefined) await take(turn);
    }
  } catch (thrown) {
    if (!closing.signal.aborted) throw thrown;
    const error = await session.closed;
    if (error !== undefined) throw error;
  }
}
