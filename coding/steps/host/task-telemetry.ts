/** The metrics of the tasks of `cotal do`. `repository` is empty for a task in a user's own checkout. */
import type { Usage } from "../../../shared/agents/contract/usage.ts";
import type { Metrics } from "../../../shared/daemon/process/metrics.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";

const OUTCOMES = ["landed", "completed", "declined", "closed", "cancelled", "failed"] as const;
export type TaskOutcome = (typeof OUTCOMES)[number];

const HOUR = 3600;
const DAY = 24 * HOUR;

type Task = Pick<RunRow, "subject">;
type TaskEnd = { readonly outcome: TaskOutcome; readonly seconds: number; readonly rounds: number | undefined };

export type TaskTelemetry = {
  /** Creates the series of a task's repository, because Prometheus sees no increase in one that starts above zero. */
  readonly loaded: (task: Task) => void;
  readonly ended: (task: Task, end: TaskEnd) => void;
  readonly used: (task: Task, agents: readonly Usage[]) => void;
};

export function taskTelemetry(metrics: Metrics): (space: string) => TaskTelemetry {
  const tasks = metrics.counter({
    name: `${metrics.prefix}tasks_total`,
    help: "Ended tasks: `landed` or merged, `completed` without that (as with `--pr`), `declined` by a person, `closed` on the forge, `cancelled` or `failed`.",
    labels: ["space", "repository", "result"],
  });
  const timeToLand = metrics.histogram({
    name: `${metrics.prefix}task_landing_seconds`,
    help: "Time from a task's start until its change has landed or been merged, including the waits for people.",
    labels: ["space", "repository"],
    buckets: [60, 300, 900, 1800, HOUR, 2 * HOUR, 4 * HOUR, 8 * HOUR, DAY, 2 * DAY, 4 * DAY, 7 * DAY, 30 * DAY],
  });
  const roundsTaken = metrics.histogram({
    name: `${metrics.prefix}task_rounds`,
    help: "Turns of the coder in a task that has landed or completed.",
    labels: ["space", "repository"],
    buckets: [1, 2, 3, 5, 10, 20],
  });
  const dollars = metrics.counter({
    name: `${metrics.prefix}task_cost_dollars_total`,
    help: "What the agents of ended tasks have cost, as far as their programs report it in USD.",
    labels: ["space", "repository"],
  });
  const tokensUsed = metrics.counter({
    name: `${metrics.prefix}task_tokens_total`,
    help: "The tokens that the agents of ended tasks have used, as far as their programs report them.",
    labels: ["space", "repository"],
  });
  return (space) => {
    const labelsOf = ({ subject }: Task) => ({ space, repository: subject?.repository.toLowerCase() ?? "" });
    return {
      loaded: (task) => {
        for (const result of OUTCOMES) tasks.inc({ ...labelsOf(task), result }, 0);
        for (const counter of [dollars, tokensUsed]) counter.inc(labelsOf(task), 0);
        for (const histogram of [timeToLand, roundsTaken]) histogram.create(labelsOf(task));
      },
      ended: (task, { outcome, seconds, rounds }) => {
        tasks.inc({ ...labelsOf(task), result: outcome });
        if (outcome === "landed") timeToLand.observe(labelsOf(task), seconds);
        if (rounds !== undefined) roundsTaken.observe(labelsOf(task), rounds);
      },
      used: (task, agents) => {
        for (const { tokens = 0, cost } of agents) {
          tokensUsed.inc(labelsOf(task), tokens);
          if (cost?.currency === "USD") dollars.inc(labelsOf(task), cost.amount);
        }
      },
    };
  };
}
