/** Metrics and logs for submissions and goals. Log lines are rate-limited and never include arguments or results. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import { createLogLimiter } from "../../../shared/daemon/process/rate-limited-log.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { QuarantineFact } from "../../../shared/actions/contract/facts.ts";
import type { TerminalState } from "../../../shared/actions/contract/goal.ts";
import { type PoolHooks, poolTelemetry } from "./pool-telemetry.ts";

export type JournalHooks = PoolHooks & {
  /** A submission whose id was already decided is a `duplicate` if its fingerprint matches, otherwise a `conflict`. */
  readonly onDecision: (result: "accepted" | "rejected" | "duplicate" | "conflict") => void;
  readonly onQuarantine: (endpoint: string, fact: QuarantineFact) => void;
  readonly onFinished: (state: TerminalState) => void;
  readonly onPruned: (family: "submission" | "checkpoint") => void;
  readonly onBacklog: (undecided: number) => void;
  /** A broker operation failed and will be retried. */
  readonly onFault: (thrown: unknown) => void;
};

const LOG_LINES_PER_MINUTE = 20;

export function journalTelemetry({
  log,
  metrics,
}: Pick<Context<unknown>, "log" | "metrics">): (space: string) => JournalHooks {
  const submissions = metrics.counter({
    name: `${metrics.prefix}submissions_total`,
    help: "Submissions to journal commands, such as actions and pool items, by result: accepted, rejected, duplicate, conflict or quarantined.",
    labels: ["space", "result"],
  });
  const goals = metrics.counter({
    name: `${metrics.prefix}goals_finished_total`,
    help: "Goals that finished, by terminal state.",
    labels: ["space", "result"],
  });
  const pruned = metrics.counter({
    name: `${metrics.prefix}pruned_total`,
    help: "Finished work that was pruned, by family: submission or checkpoint.",
    labels: ["space", "family"],
  });
  const faults = metrics.counter({
    name: `${metrics.prefix}journal_faults_total`,
    help: "Failures to fetch, decide or prune submissions. Each is retried.",
    labels: ["space", "code"],
  });
  const backlog = metrics.gauge({
    name: `${metrics.prefix}undecided_submissions`,
    help: "Stored submissions that have no decision yet.",
    labels: ["space"],
  });
  const limitLog = createLogLimiter(LOG_LINES_PER_MINUTE, () => performance.now());
  const poolHooks = poolTelemetry(metrics);
  return (space) => ({
    ...poolHooks(space),
    onDecision: (result) => submissions.inc({ space, result }),
    onQuarantine: (endpoint, { sourceSeq, caller, error }) => {
      submissions.inc({ space, result: "quarantined" });
      const fields = { space, endpoint, seq: sourceSeq, from: caller?.id, why: error.detail };
      limitLog((dropped) => log.warn("Quarantined a submission", { ...fields, ...dropped }));
    },
    onFinished: (result) => goals.inc({ space, result }),
    onPruned: (family) => pruned.inc({ space, family }),
    onBacklog: (undecided) => backlog.set({ space }, undecided),
    onFault: (thrown) => {
      const err = toCotalError(thrown);
      faults.inc({ space, code: err.code });
      limitLog((dropped) => log.warn("Cannot process submissions; retrying", { space, err, ...dropped }));
    },
  });
}
