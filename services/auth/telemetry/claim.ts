/** Metrics, logs and the health check for the election of a space's authority plane (`../plane/claim.ts`). */
import type { Check } from "../../../shared/daemon/process/health.ts";
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { ClaimState } from "../plane/claim.ts";

const MESSAGES: Readonly<Record<ClaimState["kind"], readonly ["info" | "warn", string]>> = {
  held: ["info", "Acquired the authority plane"],
  "live-peer": ["info", "Another process holds the authority plane; standing by"],
  inconclusive: ["warn", "Cannot determine whether the authority plane's holder is alive; standing by"],
  outrun: ["info", "Another process acquired the authority plane first; standing by"],
  lost: ["warn", "Ledger scanner failed; rejecting requests until the authority plane is reacquired"],
  "let-go": ["info", "Briefly releasing the authority plane to renew the scanners' credentials"],
  failed: ["warn", "Cannot acquire the authority plane; retrying"],
};

/** Call the returned function each time a space is opened. It clears that space's failed health check. */
export function claimTelemetry({
  log,
  metrics,
  health,
}: Context<unknown>): (space: string) => (state: ClaimState) => void {
  const held = metrics.gauge({
    name: `${metrics.prefix}plane_held`,
    help: "1 if this process holds the space's authority plane, otherwise 0. The sum over all processes should be 1.",
    labels: ["space"],
  });
  const checks = new Map<string, Check>();
  return (space) => {
    const clearFailure = (): void => {
      checks.get(space)?.remove();
      checks.delete(space);
    };
    clearFailure();
    held.set({ space }, 0);
    return (state) => {
      const { kind, ...rest } = state;
      held.set({ space }, kind === "held" ? 1 : 0);
      const [level, text] = MESSAGES[kind];
      log[level](text, { space, plane: kind, ...("cause" in rest ? { err: rest.cause } : rest) });
      if (state.kind !== "failed") return clearFailure();
      const { message, next = "read this process's log; it retries automatically" } = toCotalError(state.cause);
      const check = checks.get(space) ?? health.check(`claim:${space}`);
      checks.set(space, check);
      check.fail(`cannot acquire the authority plane: ${message}`, next);
    };
  };
}
