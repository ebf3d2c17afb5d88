/**
 * A daemon increments its process epoch at each start, by compare-and-set on its head, so two processes never share an
 * epoch (§13.1). Ending another process's epoch requires a takeover, which the auth service performs.
 */
import type { Principal } from "../../../core/contract/principals.ts";
import { requireHeadTransition, moveHead } from "../transitions.ts";
import { readReservation } from "./reservation.ts";
import type { LedgerStore } from "../store.ts";

/** Returns the new epoch. Throws `failed-precondition` if the lifecycle is not current. */
export async function beginNextEpoch(store: LedgerStore, who: Principal, lifecycleUid: string): Promise<number> {
  await readReservation(store, lifecycleUid); // Only a check: throws if the UID is reserved for a service.
  const result = await moveHead(store, who, { kind: "begin", lifecycleUid });
  return requireHeadTransition(result, who).value.processEpoch;
}
