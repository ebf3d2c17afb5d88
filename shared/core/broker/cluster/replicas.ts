/** Interprets what a stream's leader reports about the other replicas. */
import type { PeerInfo } from "@nats-io/jetstream";

/**
 * A leader sends a heartbeat every second. `active` is the nanoseconds since the replica's last reply, or 0 if it has never
 * replied to this leader. `current` alone is not enough, because it is also false for a working replica that is a few
 * messages behind.
 */
export const isReplicaSilent = ({ current, offline, active }: PeerInfo, maxSilenceMs: number): boolean =>
  offline || active > maxSilenceMs * 1e6 || (active === 0 && !current);
