/**
 * A service's processor is the one loop that changes its state. It processes the service's log of inputs (commands,
 * replies and timeouts) in order, with one commit for those that arrive together.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import type { Input } from "./inputs.ts";
import { type Configuration, MAX_COMMIT_INPUTS } from "../../../shared/serving/rows/records.ts";
import type { ServingStore } from "../store.ts";
import type { ProcessorTelemetry } from "../telemetry.ts";
import { feedInputs } from "./feed.ts";
import { observeDeadlines } from "./observer.ts";
import { createOutbox } from "./outbox.ts";
import { ServiceState } from "./state.ts";

export type ProcessorOptions = {
  readonly store: ServingStore;
  /** Calls the application: the endpoint that handles the service's commands. */
  readonly call: Call;
  readonly telemetry: ProcessorTelemetry;
  /** How often the observer (`observer.ts`) checks deadlines. It appends a timeout to the log for each that passed. */
  readonly observeMs?: number;
  /** How long after a deadline the processor ends the wait itself, if the observer has not. */
  readonly graceMs?: number;
};

/** Runs until `signal` aborts. Throws if a read or write fails, or if another processor has committed. */
export async function runProcessor(
  options: ProcessorOptions,
  configuration: Configuration,
  signal: AbortSignal,
): Promise<void> {
  const { store, call, telemetry, observeMs = 250, graceMs = 30_000 } = options;
  const state = await ServiceState.load(store, configuration);
  const finished = new AbortController();
  const sendCalls = createOutbox({
    store,
    configuration,
    call,
    signal: finished.signal,
    onFailure: telemetry.callFailed,
  });
  const queue = openQueue(store, configuration.service, state.active.cursor, signal);
  const stopObserver = observeDeadlines(store, configuration, () => state.active.slots, observeMs);
  try {
    sendCalls(state.active);
    while (!signal.aborted) {
      await state.ready();
      const { inputs, isCaughtUp } = await queue.take();
      // Force timeouts only when caught up, so that a stored reply wins however long the processor was down.
      const overdueAt = isCaughtUp ? Date.now() - graceMs : 0;
      // Each slot is a pending operation.
      if (inputs.length === 0 && state.active.slots.every(({ deadline }) => deadline >= overdueAt)) continue;
      const rejections = await state.commit(inputs, overdueAt);
      sendCalls(state.active);
      for (const [index, { command }] of inputs.entries())
        telemetry.handled(command?.kind ?? "unknown", rejections[index] ?? "ok");
    }
  } finally {
    finished.abort();
    stopObserver();
    queue.close();
  }
}

/** Buffers the feed. `take` returns without inputs when the feed is idle or `signal` aborts. */
function openQueue(store: ServingStore, service: number, cursor: number, signal: AbortSignal) {
  const waiting: Input[] = [];
  // Inputs in the log that the feed has not yet delivered. `Infinity` until the feed first reports.
  let undelivered = Infinity;
  let failure: Error | undefined;
  let resume: (() => void) | undefined;
  const wake = (): void => resume?.();
  const stopFeed = feedInputs(store, service, cursor, {
    onInput: (input, remaining) => {
      waiting.push(input);
      undelivered = remaining;
      wake();
    },
    onIdle: () => {
      undelivered = 0;
      wake();
    },
    onFailure: (error) => {
      failure = error;
      wake();
    },
  });
  signal.addEventListener("abort", wake);
  return {
    take: async () => {
      if (waiting.length === 0 && failure === undefined && !signal.aborted)
        await new Promise<void>((resolve) => (resume = resolve));
      // Let inputs that have already reached the socket join this commit.
      await nextTurn();
      if (failure !== undefined) throw failure;
      const inputs = waiting.splice(0, MAX_COMMIT_INPUTS);
      return { inputs, isCaughtUp: waiting.length + undelivered === 0 };
    },
    close: (): void => {
      signal.removeEventListener("abort", wake);
      stopFeed();
    },
  };
}
