/** Metrics and logs for resuming retirements that another process left unfinished. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { LogLimiter } from "../../../shared/daemon/process/rate-limited-log.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import type { ResumeEvent } from "../authority/operations.ts";

export function resumeTelemetry(
  { metrics, log }: Pick<Context<unknown>, "metrics" | "log">,
  limitLog: LogLimiter,
): (space: string) => (event: ResumeEvent) => void {
  const attempts = metrics.counter({
    name: `${metrics.prefix}ends_resumed_total`,
    help: "Attempts to resume an interrupted retirement, by result.",
    labels: ["space", "result"],
  });
  return (space) => (event) => {
    attempts.inc({ space, result: event.kind });
    switch (event.kind) {
      case "resumed":
        log.info("Completed an interrupted retirement", { space, ...gateFields(event.gate) });
        break;
      case "waiting":
        limitLog((dropped) =>
          log.warn("A retirement cannot finish yet", { space, ...gateFields(event.gate), why: event.why, ...dropped }),
        );
        break;
      case "unreadable":
        limitLog((dropped) =>
          log.warn("A gate row is invalid or has no principal", { space, key: event.key, ...dropped }),
        );
        break;
      case "failed":
        limitLog((dropped) => log.warn("Could not scan the ledger", { space, err: event.cause, ...dropped }));
    }
  };
}

const gateFields = (gate: Extract<ResumeEvent, { kind: "resumed" }>["gate"]) => ({
  principal: dotForm(gate),
  lifecycleUid: gate.lifecycleUid,
  opId: gate.opId,
});
