/** Counts and logs clients that break a limit which the broker cannot enforce. */
import type { Log } from "./process/log.ts";
import type { Metrics } from "./process/metrics.ts";
import { createLogLimiter } from "./process/rate-limited-log.ts";

const MESSAGES = {
  "request-flood": "A client keeps sending requests that are refused",
  "message-rate": "A client publishes faster than COTAL_DELIVERY_MAX_MESSAGE_RATE",
  connections: "A client has more connections than COTAL_DELIVERY_MAX_CONNECTIONS",
  "wildcard-reply": "A client used a wildcard as its reply subject",
  "endless-pull": "A client pulled from a role's queue without an expiry",
} as const;

export type Violation = {
  readonly reason: keyof typeof MESSAGES;
  /** `owner.actor`, or `undefined` if the sender cannot be proven. */
  readonly principal: string | undefined;
  readonly subject?: string;
};

const LINES_PER_MINUTE = 30;
const NEXT = "fix or stop the client; it can reconnect until its actor is revoked";

/** Registers the metric. The result creates the reporter of one space. */
export function violationTelemetry(metrics: Metrics): (space: string, log: Log) => (violation: Violation) => void {
  const violations = metrics.counter({
    name: `${metrics.prefix}limit_violations_total`,
    help: "Times that a client was found breaking a flood limit. The log names the client.",
    labels: ["space", "reason"],
  });
  return (space, log) => {
    // Prometheus does not see an increase in a series that starts at 1.
    for (const reason of Object.keys(MESSAGES)) violations.inc({ space, reason }, 0);
    const limit = createLogLimiter(LINES_PER_MINUTE, () => performance.now());
    return (violation) => {
      violations.inc({ space, reason: violation.reason });
      limit((fields) => log.warn(MESSAGES[violation.reason], { ...violation, ...fields, next: NEXT }));
    };
  };
}
