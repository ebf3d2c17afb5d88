/** Metrics and logs of the workflow host. They never include a program, an input or a result. */
import type { Context } from "../../shared/daemon/process/lifecycle.ts";
import { createLogLimiter } from "../../shared/daemon/process/rate-limited-log.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import type { RunEnd, RunRow } from "../../shared/workflows/rows/runs.ts";
import { recordRunSpan } from "./tracing.ts";
import { APPLICATION } from "./application.ts";
import type { RunMetrics } from "./extension.ts";

const FAULT_LINES_PER_MINUTE = 30;

type Counts = Readonly<Record<string, number>>;

export type Telemetry = {
  /** The application's metrics of its own runs. */
  readonly tasks: RunMetrics | undefined;
  readonly started: (runId: string) => void;
  readonly ended: (row: RunRow, end: RunEnd) => void;
  readonly tookOver: (runId: string) => void;
  readonly pruned: (runs: number) => void;
  readonly stepEnded: (result: string) => void;
  /** `reason` is the measure whose limit was reached, or `uncounted`. */
  readonly budgetAsked: (runId: string, reason: string) => void;
  readonly budgetAnswered: (runId: string, result: "approved" | "denied") => void;
  /** `action` completes the sentence "Could not …". */
  readonly fault: (action: string, error: unknown, runId?: string) => void;
  /** Reports the numbers of runs by state, in the whole space and on this host. */
  readonly counted: (inSpace: Counts, onHost: Counts) => void;
  readonly failingSchedules: (schedules: number) => void;
  readonly failedCleanUps: (runs: number) => void;
  readonly stalled: (runs: number) => void;
};

export function workflowTelemetry({
  log,
  metrics,
}: Pick<Context<unknown>, "log" | "metrics">): (space: string) => Telemetry {
  const started = metrics.counter({
    name: `${metrics.prefix}runs_started_total`,
    help: "Runs started.",
    labels: ["space"],
  });
  const ended = metrics.counter({
    name: `${metrics.prefix}runs_ended_total`,
    help: "Runs that completed, failed or were cancelled.",
    labels: ["space", "result"],
  });
  const pruned = metrics.counter({
    name: `${metrics.prefix}runs_pruned_total`,
    help: "Finished runs that were deleted.",
    labels: ["space"],
  });
  const steps = metrics.counter({
    name: `${metrics.prefix}steps_total`,
    help: "Steps performed, by result. Replayed steps are not counted.",
    labels: ["space", "result"],
  });
  const takeovers = metrics.counter({
    name: `${metrics.prefix}takeovers_total`,
    help: "Runs taken over from a host that stopped answering.",
    labels: ["space"],
  });
  const budgetQuestions = metrics.counter({
    name: `${metrics.prefix}budget_questions_total`,
    help: "Times that a run asked to go on, because of its limit in `tokens`, `cost` or `timeMs`, or an `uncounted` persona.",
    labels: ["space", "reason"],
  });
  const budgetAnswers = metrics.counter({
    name: `${metrics.prefix}budget_answers_total`,
    help: "Questions about a run's budget that were `approved` or `denied`.",
    labels: ["space", "result"],
  });
  const faults = metrics.counter({
    name: `${metrics.prefix}faults_total`,
    help: "Errors that delayed or paused a run, or interrupted background work.",
    labels: ["space", "code"],
  });
  const open = metrics.gauge({
    name: `${metrics.prefix}open_runs`,
    help: "Runs of the whole space that are `running`, `waiting`, `paused` or `retrying` after a fault.",
    labels: ["space", "state"],
  });
  const hosted = metrics.gauge({
    name: `${metrics.prefix}hosted_runs`,
    help: "Runs that this host has `loaded`, or has `queued` because it is at its limit.",
    labels: ["space", "state"],
  });
  const stalled = metrics.gauge({
    name: `${metrics.prefix}stalled_runs`,
    help: "Runs that should have moved over a minute ago, but are still queued or keep meeting faults. Several hosts may count the same run.",
    labels: ["space"],
  });
  const failingSchedules = metrics.gauge({
    name: `${metrics.prefix}failing_schedules`,
    help: "Schedules of the whole space whose last two runs, or more, failed or could not start.",
    labels: ["space"],
  });
  const failedCleanUps = metrics.gauge({
    name: `${metrics.prefix}runs_with_failed_clean_ups`,
    help: "Runs of the whole space that ended in the last day with a clean-up that failed or did not finish.",
    labels: ["space"],
  });
  const limited = createLogLimiter(FAULT_LINES_PER_MINUTE, Date.now);
  const tasksOf = APPLICATION?.metrics(metrics);
  return (space) => ({
    tasks: tasksOf?.(space),
    started: (runId) => {
      started.inc({ space });
      log.debug("Started a run", { space, runId });
    },
    ended: (row, end) => {
      const { state, error } = end;
      recordRunSpan(space, row, end);
      ended.inc({ space, result: state });
      log.info("Run ended", { space, runId: row.runId, state, code: error?.code });
    },
    tookOver: (runId) => {
      takeovers.inc({ space });
      log.info("Took over a run from a host that stopped answering", { space, runId });
    },
    pruned: (runs) => pruned.inc({ space }, runs),
    stepEnded: (result) => steps.inc({ space, result }),
    budgetAsked: (runId, reason) => {
      budgetQuestions.inc({ space, reason });
      log.info("A run is waiting for more budget", { space, runId, reason });
    },
    budgetAnswered: (runId, result) => {
      budgetAnswers.inc({ space, result });
      log.info("A run's budget question was answered", { space, runId, result });
    },
    fault: (action, err, runId) => {
      faults.inc({ space, code: toCotalError(err).code });
      limited((fields) => log.warn(`Could not ${action}`, { space, runId, err, ...fields }));
    },
    failingSchedules: (schedules) => failingSchedules.set({ space }, schedules),
    failedCleanUps: (runs) => failedCleanUps.set({ space }, runs),
    stalled: (runs) => stalled.set({ space }, runs),
    counted: (inSpace, onHost) => {
      // Prometheus does not count the first value of a series as an increase.
      takeovers.inc({ space }, 0);
      for (const [state, count] of Object.entries(inSpace)) open.set({ space, state }, count);
      for (const [state, count] of Object.entries(onHost)) hosted.set({ space, state }, count);
    },
  });
}
