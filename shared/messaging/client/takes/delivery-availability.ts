/**
 * Checks, alongside each `ask`, whether the delivery service is down and the request will have to wait (§6.1).
 *
 * Invariants
 * 1. A timeout is inconclusive and is never reported as an outage.
 * 2. The probe delays an `ask` only briefly, and is skipped after a recent timeout.
 */
import { waitAtMost } from "../../../core/async/wait.ts";
import type { LivenessGrade } from "../../contract/liveness.ts";

/** How long to skip probing after a healthy reply or a timeout. */
const CACHE_MS = 5000;
const PROBE_TIMEOUT_MS = 500;

/** The returned function resolves to true only if the service or the broker reports that delivery is not running. */
export function createDeliveryOutageCheck(
  probe: () => Promise<LivenessGrade>,
  now: () => number,
): () => Promise<boolean> {
  let skipUntil = Number.NEGATIVE_INFINITY;
  return async () => {
    if (now() < skipUntil) return false;
    const responder = (await waitAtMost(probe(), PROBE_TIMEOUT_MS))?.responder;
    if (responder === "unbound" || responder === "stale") return true;
    skipUntil = now() + CACHE_MS;
    return false;
  };
}
