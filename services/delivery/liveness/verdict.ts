/**
 * Derives the state that this process reports to liveness probes from the member group leases (§6.1). A lease is ready
 * once its holder is doing the work. The first match applies:
 *
 * - `bound`: this process holds a ready lease.
 * - `unknown`: a lease is unreadable.
 * - `stale`: another process holds a ready lease.
 * - `unbound`: no lease is ready.
 */
import type { LeaseRow } from "../../../shared/core/broker/leases/lease.ts";
import type { ResponderState } from "../../../shared/messaging/contract/liveness.ts";

export type ObservedLease = Pick<LeaseRow, "holder" | "ready"> | "none" | "unreadable";

export function livenessStateFromLeases(leases: readonly ObservedLease[], holder: string): ResponderState {
  const ready = leases.flatMap((lease) => (typeof lease === "object" && lease.ready ? [lease.holder] : []));
  if (ready.includes(holder)) return "bound";
  if (leases.includes("unreadable")) return "unknown";
  return ready.length > 0 ? "stale" : "unbound";
}
