/**
 * Keeps a model that waits inside its turn from holding its slot for ever. The peer that it waits for may itself be
 * waiting for this agent.
 */
import type { Turn } from "../turns/turn.ts";
import type { ToolHost } from "./tool-host.ts";

/** The model is told to end its turn after the first wait, so it gets one more. */
const MAX_WAITS = 2;

const waitedMs = new WeakMap<Turn, Map<string, number>>();

/** Counts a wait for `subject` that brought nothing. Returns whether the answer would continue the turn's work. */
export function countWait(host: ToolHost, subject: string, ms: number): boolean {
  const turn = host.turn();
  if (turn === undefined) return false;
  const isContinued = turn.hasAskedPeer || host.parents.outstanding(turn.workKey, turn.inputs).length > 0;
  if (!isContinued) return false;
  const bySubject = waitedMs.get(turn) ?? new Map<string, number>();
  const total = (bySubject.get(subject) ?? 0) + ms;
  waitedMs.set(turn, bySubject.set(subject, total));
  if (total >= MAX_WAITS * host.timings.peerWaitMs && host.mayBlockOthers(turn)) turn.release();
  return true;
}
