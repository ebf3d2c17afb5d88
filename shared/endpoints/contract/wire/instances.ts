/**
 * Derives instance ids for a daemon's replicas. They share one lifecycle UID, but each needs its own id to be called
 * directly. An id depends only on that UID and a replica number, so a later process can reuse it.
 */
import { digestHex, digestOf } from "../../../core/contract/canonical.ts";

/** Maximum number of replicas per daemon. */
export const MAX_DAEMON_INSTANCES = 64;

const ID_LENGTH = 32;

/** Returns the id of instance `n`. Instance 0 uses the daemon's lifecycle UID. */
export function daemonInstance(uid: string, n: number): string {
  return n === 0 ? uid : digestHex(digestOf(`instance\u0000${uid}\u0000${n}`)).slice(0, ID_LENGTH);
}

export function isInstanceOf(uid: string, instanceId: string): boolean {
  return Array.from({ length: MAX_DAEMON_INSTANCES }, (_, n) => n).some((n) => daemonInstance(uid, n) === instanceId);
}
