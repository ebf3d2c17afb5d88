/** Metrics and logs for checkpoints and their timers. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import { createLogLimiter } from "../../../shared/daemon/process/rate-limited-log.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { TimerResult } from "./timers.ts";

export type TimerHooks = {
  readonly onTimer: (result: TimerResult) => void;
  readonly onWaiting: (count: number) => void;
  /** 0 if no approval is waiting. */
  readonly onOldestApproval: (ageMs: number) => void;
  readonly onFault: (thrown: unknown) => void;
};

export const NO_TIMER_HOOKS: TimerHooks = {
  onTimer: () => undefined,
  onWaiting: () => undefined,
  onOldestApproval: () => undefined,
  onFault: () => undefined,
};

const LOG_LINES_PER_MINUTE = 10;

export function timerTelemetry({
  log,
  metrics,
}: Pick<Context<unknown>, "log" | "metrics">): (space: string) => TimerHooks {
  const timers = metrics.counter({
    name: `${metrics.prefix}timers_total`,
    help: "Checkpoint timers that were requested or that fired, by result. `overdue` means that a timer did not fire in time, so the reconciler expired its checkpoint.",
    labels: ["space", "result"],
  });
  const faults = metrics.counter({
    name: `${metrics.prefix}timer_faults_total`,
    help: "Failures to schedule or expire checkpoints. Each is retried.",
    labels: ["space", "code"],
  });
  const waiting = metrics.gauge({
    name: `${metrics.prefix}checkpoints_waiting`,
    help: "Checkpoints that are waiting for an answer or a deadline.",
    labels: ["space"],
  });
  const oldest = metrics.gauge({
    name: `${metrics.prefix}oldest_approval_seconds`,
    help: "How long the oldest unanswered question of a run, an agent or an endpoint has waited, or 0 if there is none.",
    labels: ["space"],
  });
  const limitLog = createLogLimiter(LOG_LINES_PER_MINUTE, () => performance.now());
  return (space) => ({
    onTimer: (result) => timers.inc({ space, result }),
    onWaiting: (count) => waiting.set({ space }, count),
    onOldestApproval: (ageMs) => oldest.set({ space }, ageMs / 1000),
    onFault: (thrown) => {
      const err = toCotalError(thrown);
      faults.inc({ space, code: err.code });
      limitLog((dropped) => log.warn("Cannot process timers; retrying", { space, err, ...dropped }));
    },
  });
}
