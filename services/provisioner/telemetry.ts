/**
 * Metrics and logs for the record writer, which stores the status reports of endpoint instances, and for the repair of
 * consumers after a stream loses messages. Log lines are rate-limited and omit message contents.
 */
import type { Context } from "../../shared/daemon/process/lifecycle.ts";
import { createLogLimiter } from "../../shared/daemon/process/rate-limited-log.ts";
import { type RecordEvent, type RecordWriterHooks, RecordResult } from "./endpoints/record-writer.ts";
import type { RepairDeps } from "./rewind/repair.ts";

/** Across all spaces. */
const LOG_LINES_PER_MINUTE = 20;

const { Impossible, Unknown, Malformed, Later, Failed } = RecordResult;
/** Stale and repeated reports are normal and are not logged. */
const LOGGED_RESULTS: ReadonlySet<RecordEvent["result"]> = new Set([Impossible, Unknown, Malformed, Later, Failed]);

export function recordTelemetry({
  log,
  metrics,
}: Pick<Context<unknown>, "log" | "metrics">): (space: string) => RecordWriterHooks & Pick<RepairDeps, "onRewind"> {
  const reports = metrics.counter({
    name: `${metrics.prefix}status_reports_total`,
    help: "Status reports from endpoint instances, by result.",
    labels: ["space", "result"],
  });
  const faults = metrics.counter({
    name: `${metrics.prefix}status_faults_total`,
    help: "Failures to fetch status reports. Each is retried.",
    labels: ["space", "code"],
  });
  const rewinds = metrics.counter({
    name: `${metrics.prefix}consumer_rewinds_total`,
    help: "Consumers moved back to an earlier position because their stream lost its newest messages.",
    labels: ["space"],
  });
  const limitLog = createLogLimiter(LOG_LINES_PER_MINUTE, () => performance.now());
  return (space) => ({
    onRecord: ({ result, seq, source, why }) => {
      reports.inc({ space, result });
      if (!LOGGED_RESULTS.has(result)) return;
      const fields = { space, result, seq, ...source, ...(why === undefined ? {} : { why }) };
      limitLog((dropped) => log.warn("Did not store an instance's status report", { ...fields, ...dropped }));
    },
    onRewind: (rewind) => {
      rewinds.inc({ space });
      limitLog((dropped) =>
        log.error("Stream lost its newest messages; rewound a consumer", { space, ...rewind, ...dropped }),
      );
    },
    onRecordFault: (error) => {
      faults.inc({ space, code: error.code });
      limitLog((dropped) => log.warn("Cannot fetch status reports; retrying", { space, err: error, ...dropped }));
    },
  });
}
