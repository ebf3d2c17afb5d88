/** Runs the local broker and daemons until a signal stops them. Used by `cotal up`, with or without `--detach`. */
import { whenAborted } from "../../shared/core/async/wait.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import type { StackInfo } from "./events.ts";
import { type StackOptions, startStack } from "./stack.ts";
import { stopSignals } from "../processes/stop-signals.ts";

export type RunOptions = Omit<StackOptions, "signal" | "killSignal"> & {
  readonly ready: (facts: StackInfo) => void;
  /** Also stops the stack when aborted. */
  readonly until?: AbortSignal;
};

/** Resolves after a graceful stop, even during start-up. Rejects if start-up fails or the stop is forced. */
export async function runStack(options: RunOptions): Promise<void> {
  const signals = stopSignals();
  const stop = AbortSignal.any([signals.stop, ...(options.until === undefined ? [] : [options.until])]);
  try {
    const stack = await startStack({ ...options, signal: stop, killSignal: signals.force });
    options.ready(stack.facts);
    await whenAborted(stop);
    await stack.stop();
    if (signals.force.aborted) throw forcedStopError();
  } catch (thrown) {
    const wasRequested = stop.aborted && thrown instanceof CotalError && thrown.code === ErrorCode.Cancelled;
    if (!wasRequested) throw thrown;
    if (signals.force.aborted) throw forcedStopError();
  }
}

function forcedStopError(): CotalError {
  return new CotalError(ErrorCode.Cancelled, "stopped immediately, without draining", {
    next: "stored messages are kept; run cotal up to start again",
  });
}
