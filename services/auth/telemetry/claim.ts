/** Metrics, logs and the health check for the election of a space's primary (`../authority/claim.ts`). */
import type { Check } from "../../../shared/daemon/process/health.ts";
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { ClaimState } from "../authority/claim.ts";

const MESSAGES: Readonly<Record<ClaimState["kind"], readonly ["info" | "warn", string]>> = {
  held: ["info", "Became the primary auth process"],
  "live-peer": ["info", "Another auth process is the primary; standing by"],
  inconclusive: ["warn", "Cannot determine whether the primary auth process is alive; standing by"],
  outrun: ["info", "Another auth process became the primary first; standing by"],
  lost: ["warn", "Ledger scanner failed; rejecting requests until a primary is elected"],
  "let-go": ["info", "Briefly stepping down as the primary to renew the scanners' credentials"],
  failed: ["warn", "Cannot become the primary auth process; retrying"],
};

/** Call the returned function each time a space is opened. It clears that space's failed health check. */
export function claimTelemetry({
  log,
  metrics,
  health,
}: Context<unknown>): (space: string) => (state: ClaimState) => void {
  const primary = metrics.gauge({
    name: `${metrics.prefix}is_primary`,
    help: "1 if this is the space's primary auth process, otherwise 0. The sum over all processes should be 1.",
    labels: ["space"],
  });
  const takeovers = metrics.counter({
    name: `${metrics.prefix}primary_takeovers_total`,
    help: "Times that this process replaced a primary that had died, frozen or lost its broker.",
    labels: ["space"],
  });
  const checks = new Map<string, Check>();
  return (space) => {
    const clearFailure = (): void => {
      checks.get(space)?.remove();
      checks.delete(space);
    };
    clearFailure();
    primary.set({ space }, 0);
    takeovers.inc({ space }, 0);
    return (state) => {
      const { kind, ...rest } = state;
      primary.set({ space }, kind === "held" ? 1 : 0);
      if (state.kind === "held" && state.tookOver) takeovers.inc({ space });
      const [level, text] = MESSAGES[kind];
      log[level](text, { space, plane: kind, ...("cause" in rest ? { err: rest.cause } : rest) });
      if (state.kind !== "failed") return clearFailure();
      const { message, next = "read this process's log; it retries automatically" } = toCotalError(state.cause);
      const check = checks.get(space) ?? health.check(`claim:${space}`);
      checks.set(space, check);
      check.fail(`cannot become the primary auth process: ${message}`, next);
    };
  };
}
