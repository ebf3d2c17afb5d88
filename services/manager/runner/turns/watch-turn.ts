/** Watches a running prompt for the persona's `turnTimeout` and `stallTimeout`, and for long tool calls. */
import { TurnWarning } from "../../../../shared/agents/contract/turn-warnings.ts";
import type { RunnerContext } from "../context.ts";
import type { Driver, PromptResult } from "../drivers/driver.ts";
import { watchForLongCalls } from "./long-calls.ts";
import { DEFAULT_STALL_MS, formatDuration, watchForStall } from "./stall.ts";
import type { Store } from "../store.ts";

type WatchedTurn = {
  /** Of its inputs. */
  readonly keys: readonly string[];
  /** Whether the agent waits for a person, or has been told to stop. That time does not count. */
  readonly isWaiting: () => boolean;
  readonly cancel: (why: "timed-out" | "stalled") => void;
};

export const DEFAULT_TIMEOUT_MS = 30 * 60_000;
const TIMEOUT_CHECK_MS = 1000;

/** Returns the function that stops watching. */
export function watchTurn(
  context: RunnerContext & { readonly store: Store },
  { activity, runningCalls }: Driver,
  { keys, isWaiting, cancel }: WatchedTurn,
): () => void {
  const { launch, status, transcript, stopping } = context;
  const { stallTimeout = DEFAULT_STALL_MS, turnTimeout = DEFAULT_TIMEOUT_MS } = launch.persona;

  let remainingMs = turnTimeout;
  const stepMs = Math.min(remainingMs, TIMEOUT_CHECK_MS);
  const timer = setInterval(() => {
    if (!isWaiting() && (remainingMs -= stepMs) <= 0) cancel("timed-out");
  }, stepMs);
  const stopStallWatch =
    activity &&
    watchForStall(stallTimeout, {
      activity,
      isWaiting,
      warn: (text) => {
        status.warn("stall", text);
        if (text !== undefined) transcript.add("runner", `Warning: ${text}`);
      },
      onStall: () => {
        status.count("stall");
        status.warn("turn", `${TurnWarning.Failed}: ${stallError(context).message}`);
        cancel("stalled");
      },
    });
  const stopCallWatch =
    runningCalls &&
    watchForLongCalls(context, {
      afterMs: Math.ceil(Math.min(stallTimeout, turnTimeout) / 2),
      keys,
      runningCalls,
      isWaiting: () => isWaiting() || stopping.aborted,
    });

  return () => {
    stopCallWatch?.();
    stopStallWatch?.();
    clearInterval(timer);
  };
}

export function stallError({ launch }: RunnerContext): Extract<PromptResult, { ended: "with-error" }> {
  const limit = formatDuration(launch.persona.stallTimeout ?? DEFAULT_STALL_MS);
  return { ended: "with-error", message: `it was interrupted after ${limit} of silence, its stallTimeout` };
}
