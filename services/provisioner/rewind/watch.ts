/**
 * Repairs consumer positions (`repair.ts`) at startup and after each reconnect, because a restarted broker may have
 * lost messages. Every minute it stores a rewind point: a time when positions were valid.
 *
 * Invariant: the rewind point never moves past a loss that is not yet repaired. A loss always causes a reconnect, so each
 * round reads the broker's time, repairs if it has reconnected since the last repair, and only then stores that time.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { leaseKey } from "../../../shared/core/contract/names.ts";
import type { SpaceScope } from "../../../shared/daemon/scope.ts";
import { type RepairDeps, repairConsumers } from "./repair.ts";

const RewindPoint = z.object({ validAtMs: z.number() });
/** Bounds the acknowledged messages that a rewind delivers again. */
const CHECKPOINT_MS = 60_000;
const RETRY_MS = 250;

export function watchConsumers({ log, onStop }: Pick<SpaceScope, "log" | "onStop">, deps: RepairDeps): void {
  const { store, names } = deps;
  const [leases, key] = [bucketOf(deps, "leases"), leaseKey("provisioner", "checkpoint")];
  // The counts differ at first, so that the first round repairs.
  let [connectCount, connectCountAtRepair] = [1, 0];
  let wake = new AbortController();
  const stopping = new AbortController();

  /** Returns false if the repair must be retried, because its lease was busy or was lost. */
  const repairAndCheckpoint = async (): Promise<boolean> => {
    // Only the broker's current time is needed from this reply.
    const { atMs } = await streamState(store, names.dm);
    const current = connectCount;
    if (connectCountAtRepair !== current) {
      const stored = await leases.readIfValid(key, RewindPoint);
      if (!(await repairConsumers(deps, stored?.value.validAtMs ?? 0))) return false;
      connectCountAtRepair = current;
    }
    await leases.update(key, () => ({ validAtMs: atMs }));
    return true;
  };

  const run = async (): Promise<void> => {
    for (let failures = 0; !stopping.signal.aborted && !store.isClosed();) {
      wake = new AbortController();
      const isDone = await repairAndCheckpoint().catch((err: unknown) => {
        if (!stopping.signal.aborted) log.warn("Cannot check or repair consumer positions; retrying", { err });
        return false;
      });
      failures = isDone ? 0 : failures + 1;
      const waitMs = isDone ? CHECKPOINT_MS : Math.min(failures * RETRY_MS, CHECKPOINT_MS);
      await sleep(waitMs, undefined, { signal: wake.signal, ref: false }).catch(() => undefined);
    }
  };

  const countReconnects = async (): Promise<void> => {
    for await (const { type } of store.status()) {
      if (type !== "reconnect") continue;
      connectCount += 1;
      wake.abort();
    }
  };

  void countReconnects();
  void run();
  // Does not wait for a running repair, because the next instance completes it.
  onStop(() => {
    stopping.abort();
    wake.abort();
  });
}
