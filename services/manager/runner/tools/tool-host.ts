/** What the tools of a managed agent depend on. */
import type { TurnContext } from "../turns/context.ts";
import type { Turn } from "../turns/turn.ts";

export type ToolHost = TurnContext & {
  /** The thread whose conversation has this tool server. */
  readonly thread: string | undefined;
  /** The turn that a tool call belongs to now. */
  readonly turn: () => Turn | undefined;
  /** Whether a call without a turn may still be from the last one, which was cancelled. */
  readonly wasJustInterrupted: () => boolean;
  readonly mayBlockOthers: (turn: Turn) => boolean;
};

/** The model is told to end its turn after the first wait, so it gets one more. */
const MAX_WAITS = 2;

const waitedMs = new WeakMap<Turn, Map<string, number>>();

/**
 * Counts a wait for `subject` that brought nothing. Returns whether the answer would continue the turn's work. A model must
 * not hold its slot for ever, because the peer that it waits for may itself be waiting for this agent.
 */
export function countWait(host: ToolHost, subject: string, ms: number): boolean {
  const turn = host.turn();
  if (turn === undefined) return false;
  const isContinued = turn.tools.hasAskedPeer || host.parents.outstanding(turn.work.key, turn.inputs).length > 0;
  if (!isContinued) return false;
  const bySubject = waitedMs.get(turn) ?? new Map<string, number>();
  const total = (bySubject.get(subject) ?? 0) + ms;
  waitedMs.set(turn, bySubject.set(subject, total));
  if (total >= MAX_WAITS * host.timings.peerWaitMs && host.mayBlockOthers(turn)) turn.release();
  return true;
}
