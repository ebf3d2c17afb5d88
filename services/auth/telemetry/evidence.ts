/** Metrics, logs and the health check for evidence rows, which record the public key of each accepted connection. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { Check } from "../../../shared/daemon/process/health.ts";
import type { CotalError } from "../../../shared/core/contract/errors.ts";
import type { PruneEvent } from "../authority/prune-natkeys.ts";

export type EvidenceTelemetry = {
  readonly onPrune: (event: PruneEvent) => void;
  /** Pruning found a corrupt row, so this process stops ("fences") the space's primary. */
  readonly onFence: (cause: CotalError) => void;
};

/** Call the returned function each time a space is opened. It clears that space's failed health check. */
export function evidenceTelemetry({
  metrics,
  log,
  health,
}: Pick<Context<unknown>, "metrics" | "log" | "health">): (space: string) => EvidenceTelemetry {
  const seen = metrics.counter({
    name: `${metrics.prefix}evidence_seen_total`,
    help: "Evidence rows (the ledger's records of logins) examined by the scans that remove expired ones.",
    labels: ["space"],
  });
  const pruned = metrics.counter({
    name: `${metrics.prefix}evidence_pruned_total`,
    help: "Expired evidence rows removed.",
    labels: ["space"],
  });
  const service = metrics.gauge({
    name: `${metrics.prefix}evidence_service_rows`,
    help: "Evidence rows of services found by the last scan. They are not pruned.",
    labels: ["space"],
  });
  const oldest = metrics.gauge({
    name: `${metrics.prefix}evidence_oldest_expired_seconds`,
    help: "How many seconds the oldest evidence row that the last scan removed had been expired.",
    labels: ["space"],
  });
  const failedChecks = new Map<string, Check>();
  return (space) => {
    failedChecks.get(space)?.remove();
    failedChecks.delete(space);
    return {
      onPrune: (event) => {
        switch (event.kind) {
          case "batch":
            seen.inc({ space }, event.seen);
            pruned.inc({ space }, event.pruned);
            break;
          case "scan-finished":
            service.set({ space }, event.service);
            oldest.set({ space }, event.oldestExpiredSeconds);
            break;
          case "failed":
            log.warn("Evidence pruning failed; retrying later", { space, err: event.cause });
            break;
          case "stopped":
            service.remove({ space });
            oldest.remove({ space });
        }
      },
      onFence: (cause) => {
        log.error("The primary auth process is fenced because its evidence is corrupt", { space, err: cause });
        const check = health.check(`plane:${space}`);
        failedChecks.set(space, check);
        check.fail(`the primary auth process is fenced: ${cause.message}`, cause.next ?? "");
      },
    };
  };
}
