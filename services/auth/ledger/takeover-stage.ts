/**
 * Records which process is running a takeover (§13.1), so that another process that finds the gate frozen can check
 * whether it is still alive.
 *
 * Invariants
 * 1. The row is written before the gate is frozen or the takeover is resumed, and is keyed by the takeover's `opId`.
 * 2. The row alone says nothing about liveness. Only the servers can confirm that its connections are gone.
 */
import type { ConnectionTuple } from "../../../shared/identity/rows/actors.ts";
import { TakeoverStage, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { readReservation } from "../../../shared/identity/server/lifecycle/reservation.ts";
import { type LedgerStore, createOrRead } from "../../../shared/identity/server/store.ts";
import type { Takeover } from "./takeover.ts";

/** Identifies the auth process that runs a takeover by its two ledger scan connections, which never reconnect. */
export type Executor = { readonly ledger: ConnectionTuple; readonly records: ConnectionTuple };

export async function stageTakeover(
  store: LedgerStore,
  { principal: { owner, actor }, uid, opId, fromEpoch }: Takeover,
  executor: Executor,
): Promise<void> {
  // Throws, before anything is written, if the UID belongs to a separately managed service (`reservation.ts`).
  await readReservation(store, uid);
  const key = ledgerKey.takeoverStage(opId);
  const stage: TakeoverStage = { v: 1, opId, owner, actor, lifecycleUid: uid, fromEpoch, executor };
  const { value, revision } = await createOrRead(store, "auth", key, TakeoverStage, stage);
  if (isSame(value.executor, executor)) return;
  await store.cas("auth", key, { ...value, executor }, revision);
}

function isSame(left: Executor, right: Executor): boolean {
  return (["ledger", "records"] as const).every(
    (scanner) => left[scanner].serverId === right[scanner].serverId && left[scanner].cid === right[scanner].cid,
  );
}
