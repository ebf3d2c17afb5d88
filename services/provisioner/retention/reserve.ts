/**
 * The storage reserve: a row that only takes up space. Starting a daemon and pruning both need a few writes, so the
 * provisioner deletes this row when one of them finds the store full.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { pause } from "../../../shared/core/async/wait.ts";
import { isConflict, isStoreFull } from "../../../shared/core/broker/errors.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { bucketStream, leaseKey, spaceNames } from "../../../shared/core/contract/names.ts";

/** Below the smallest supported `max_payload`. Starting every daemon takes about a tenth of it. */
const RESERVE_BYTES = 200 * 1024;
/** A store with less room than this counts as full, because the daemons could not start in it. */
const PROBE_BYTES = 32 * 1024;
const HEADER_BYTES = 1024;
/** Leaves time to use the released space before it is reserved again. */
const REFILL_MS = 600_000;

type Store = { readonly store: NatsConnection; readonly space: string };

function locate(space: string, name: "reserve" | "probe"): readonly [stream: string, subject: string] {
  const { leases } = spaceNames(space).bucket;
  return [bucketStream(leases), kvKey(leases, leaseKey("provisioner", name))];
}

export async function releaseReserve({ store, space }: Store): Promise<void> {
  const [stream, subject] = locate(space, "reserve");
  const entry = await leaderLast(store, stream, subject);
  if (entry !== undefined) await deleteMessage(store, stream, entry.seq);
}

/** Repeats `write` once, after releasing the reserve, if it finds the store full. */
export async function withReserve<T>(store: Store, write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (error) {
    if (!isStoreFull(error)) throw error;
    await releaseReserve(store);
    return write();
  }
}

/** Writes and deletes a row, because the broker tells an account nothing about the limit of the whole server. */
export async function hasRoom({ store, space }: Store, bytes: number = PROBE_BYTES): Promise<boolean> {
  const [stream, subject] = locate(space, "probe");
  try {
    const data = new Uint8Array(Math.min(bytes, (store.info?.max_payload ?? Infinity) - HEADER_BYTES));
    const { seq } = await createWriter({ nc: store }).append(stream, subject, data);
    await deleteMessage(store, stream, seq);
    return true;
  } catch (error) {
    if (isStoreFull(error)) return false;
    throw error;
  }
}

/** Creates the reserve if it is missing, and if that leaves the store with room. */
async function fillReserve(context: Store): Promise<void> {
  const { store, space } = context;
  const location = locate(space, "reserve");
  if ((await leaderLast(store, ...location)) !== undefined) return;
  if (!(await hasRoom(context, RESERVE_BYTES + PROBE_BYTES))) return;
  await createWriter({ nc: store })
    .create(...location, new Uint8Array(RESERVE_BYTES))
    .catch((error: unknown) => {
      if (!isConflict(error) && !isStoreFull(error)) throw error;
    });
}

/** At startup. A failure must not stop the provisioner, and `refillUntilStopped` reports one that persists. */
export async function prepareReserve(context: Store): Promise<void> {
  await hasRoom(context)
    .then((isFree) => (isFree ? fillReserve(context) : releaseReserve(context)))
    .catch(() => undefined);
}

export async function refillUntilStopped(
  context: Store,
  onFault: (error: unknown) => void,
  stopping: AbortSignal,
): Promise<void> {
  for (;;) {
    await pause(REFILL_MS, stopping);
    if (stopping.aborted) return;
    await fillReserve(context).catch(onFault);
  }
}
