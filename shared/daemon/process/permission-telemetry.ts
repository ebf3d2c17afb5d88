/** Counts and logs the operations that the broker denies to any connection of a daemon. */
import { onPermissionViolation } from "../../core/broker/permission-violations.ts";
import type { Log } from "./log.ts";
import type { Metrics } from "./metrics.ts";
import { createLogLimiter } from "./rate-limited-log.ts";

export const PERMISSION_VIOLATION_MESSAGE = "The broker denied this daemon a permission";

const LINES_PER_MINUTE = 30;
const NEXT = "if all daemons run the same version of Cotal, report this as a bug";

/** Returns a function that stops counting. */
export function countPermissionViolations(metrics: Metrics, log: Log): () => void {
  const violations = metrics.counter({
    name: `${metrics.prefix}permission_violations_total`,
    help: "Publishes and subscriptions that the broker denied. `own` means that the daemon lacks a permission, and the log names the subject. `delegated` means that a workflow run or an A2A caller does.",
    labels: ["class"],
  });
  // Prometheus does not see an increase in a series that starts at 1.
  for (const kind of ["own", "delegated"]) violations.inc({ class: kind }, 0);
  const limit = createLogLimiter(LINES_PER_MINUTE, () => performance.now());
  return onPermissionViolation(({ isDelegated, ...violation }) => {
    violations.inc({ class: isDelegated ? "delegated" : "own" });
    if (isDelegated) return;
    limit((fields) => log.warn(PERMISSION_VIOLATION_MESSAGE, { ...violation, ...fields, next: NEXT }));
  });
}
