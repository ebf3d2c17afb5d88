/**
 * Stores the signals of a run, as one numbered list per topic.
 *
 * Invariant: rows are create-only and their numbers have no gaps, so every reader sees the same order.
 */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { SignalRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { Store } from "./store.ts";

export type Topic = { readonly runId: string; readonly topic: string };

/** A run has no steps left to receive more. */
const MAX_SIGNALS = 10_000;
/** A signal must fit in the result of a step. */
const MAX_BYTES = 200_000;

export async function readSignal(store: Store, { runId, topic }: Topic, index: number): Promise<SignalRow | undefined> {
  return (await store.workflow.read(workflowKey.signal(runId, topic, index), SignalRow))?.value;
}

/** Finds the end of the list by exponential search. */
export async function countSignals(store: Store, topic: Topic): Promise<number> {
  let [count, stride] = [0, 1];
  for (; await readSignal(store, topic, count + stride - 1); stride *= 2) count += stride;
  while ((stride >>= 1) > 0) if (await readSignal(store, topic, count + stride - 1)) count += stride;
  return count;
}

/** Returns the signal's index. `from` is an earlier count. Repeating the call with the same one adds nothing. */
export async function appendSignal(store: Store, topic: Topic, from: number, signal: SignalRow): Promise<number> {
  if (Buffer.byteLength(JSON.stringify(signal.value)) > MAX_BYTES)
    throw notExecuted(ErrorCode.BadRequest, `a signal can have at most ${MAX_BYTES} bytes`, "send a smaller value");
  for (let index = from; index < MAX_SIGNALS; index += 1) {
    const key = workflowKey.signal(topic.runId, topic.topic, index);
    await store.workflow.tryCreate(key, signal);
    if ((await store.workflow.require(key, SignalRow)).value.id === signal.id) return index;
  }
  throw notExecuted(ErrorCode.FailedPrecondition, `the topic already has ${MAX_SIGNALS} signals`, "start a new run");
}
