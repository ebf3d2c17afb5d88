/**
 * Supervises a background loop, restarting it with backoff when it fails.
 *
 * Invariants
 * 1. A loop never dies silently: a failure is logged and shown by the health check `loop:<name>`.
 * 2. A retry is logged only when one is scheduled.
 * 3. A slow run is never timed out, because a lack of CPU here cannot be told from a peer that has died.
 */
import { pause } from "../../core/async/wait.ts";
import { toCotalError } from "../../core/contract/errors.ts";
import type { Backoff } from "../../core/async/backoff.ts";
import type { Check, Health } from "./health.ts";
import type { Log } from "./log.ts";

/** The result of one run. Throwing counts as `retry`. */
export type LoopEnd =
  /** The loop is finished and is not restarted. */
  | { readonly kind: "done" }
  | { readonly kind: "retry"; readonly cause: unknown }
  /** Retrying cannot help, so the process exits. */
  | { readonly kind: "fatal"; readonly cause: unknown };

/** Passed to each run. */
export type Loop = {
  /** Aborted when the loop should return. */
  readonly stopping: AbortSignal;
  /** Marks the loop as healthy. If it then runs for long enough, the restart backoff resets. */
  readonly ok: (detail?: string) => void;
  /** Fails the health check until `ok` is called. The loop keeps running. */
  readonly failing: (detail: string, next: string) => void;
};

export type SuperviseLoopOptions = {
  readonly health: Health;
  readonly log: Log;
  readonly backoff: Backoff;
  readonly onFatal: (cause: unknown) => void;
  readonly onRestart?: () => void;
};

export type SupervisedLoop = {
  readonly name: string;
  /** Settles when the loop has ended and will not run again. Never rejects. */
  readonly ended: Promise<void>;
  /** Signals the loop to stop and waits for it. */
  readonly stop: () => Promise<void>;
};

export function superviseLoop(
  name: string,
  run: (loop: Loop) => Promise<LoopEnd>,
  options: SuperviseLoopOptions,
): SupervisedLoop {
  const stopping = new AbortController();
  const check = options.health.check(`loop:${name}`);
  const ended = runWithRestarts(run, options.log.child({ loop: name }), check, stopping.signal, options);
  return {
    name,
    ended,
    stop: () => {
      stopping.abort();
      return ended;
    },
  };
}

async function runWithRestarts(
  run: (loop: Loop) => Promise<LoopEnd>,
  log: Log,
  check: Check,
  stopping: AbortSignal,
  { backoff, onFatal, onRestart }: SuperviseLoopOptions,
): Promise<void> {
  const loop: Loop = {
    stopping,
    ok: (detail) => {
      backoff.up();
      check.ok(detail);
    },
    failing: (detail, next) => check.fail(detail, next),
  };
  while (!stopping.aborted) {
    const end = await runOnce(run, loop);
    if (stopping.aborted) {
      // Retryable failures are expected during a stop.
      if (end.kind === "fatal") log.error("Loop failed while stopping", { err: end.cause });
      break;
    }
    if (end.kind === "done") {
      log.info("Loop finished");
      break;
    }
    const { message, next = "read the log of this process" } = toCotalError(end.cause);
    if (end.kind === "fatal") {
      check.fail(message, next);
      log.fatal("Loop failed permanently; exiting", { err: end.cause });
      onFatal(end.cause);
      return;
    }
    const waitMs = backoff.next();
    check.fail(message, next);
    log.warn("Loop failed; restarting after a delay", { err: end.cause, waitMs, failures: backoff.failures() });
    await pause(waitMs, stopping);
    if (!stopping.aborted) onRestart?.();
  }
  check.remove();
}

async function runOnce(run: (loop: Loop) => Promise<LoopEnd>, loop: Loop): Promise<LoopEnd> {
  try {
    return await run(loop);
  } catch (cause) {
    return { kind: "retry", cause };
  }
}
