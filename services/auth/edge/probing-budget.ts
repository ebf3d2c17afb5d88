/**
 * Slows down credential guessing by rate-limiting failed unauthenticated requests per address and listener (§10).
 *
 * Invariants
 * 1. Authenticated callers are never charged and always get the real error.
 * 2. An exhausted budget only changes error responses. Valid credentials still work, or one client with an expired
 *    token would lock out everyone who shares its address.
 */
import { type Rate, createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";
import { hostKey } from "./connect-limits.ts";
import type { Peer } from "./http.ts";
import { type RouteResponse, retryLaterResponse } from "./refusals.ts";

/** Returns the response to send: `answer`, or a 429 if the budget is exhausted. */
export type ProbingBudget = (answer: RouteResponse, peer: Peer, authenticated: boolean) => RouteResponse;

export const DEFAULT_PROBES: Rate = { burst: 60, perMinute: 60 };
const MAX_PEERS = 10_000;

/** Malformed or unauthenticated. */
const PROBE_STATUSES: ReadonlySet<number> = new Set([400, 401]);

/** `clock` returns monotonic milliseconds. */
export function createProbingBudget(rate: Rate, clock: () => number): ProbingBudget {
  const probes = createBuckets(rate, MAX_PEERS, clock);
  return (answer, { address }, authenticated) => {
    if (authenticated || !PROBE_STATUSES.has(answer.status)) return answer;
    const key = hostKey(address);
    const wait = probes.wait(key);
    if (wait > 0) return retryLaterResponse(wait, "refused-too-often");
    probes.take(key);
    return answer;
  };
}
