/** A session's limits and timeouts, and their defaults. */
import { timerDelay } from "../../core/async/wait.ts";
import { HEARTBEAT_MS } from "../contract/presence.ts";

/** Session limits and timeouts. Times are in milliseconds. See `DEFAULT_LIMITS` for the defaults. */
export type Limits = {
  /** How long a send waits for the broker's acknowledgement. In a cluster, the default is 20 seconds. */
  readonly publishTimeoutMs: number;
  /** Maximum sends awaiting acknowledgement. Further sends fail with `resource-exhausted`. */
  readonly maxPending: number;
  /** Maximum total size of the sends awaiting acknowledgement. */
  readonly maxPendingBytes: number;
  /** Maximum direct messages fetched but not yet handled. The rest wait at the broker. */
  readonly held: number;
  /** Maximum role requests fetched but not yet handled. Other holders cannot get them. `onItem` defaults it to its `concurrency`. */
  readonly roleHeld: number;
  /** Maximum outstanding pull requests, each for one message. */
  readonly pulls: number;
  /** Expiry of a pull request. A lost pull is detected two seconds after it expires. */
  readonly pullExpiresMs: number;
  /** A longer expiry, for when nothing has arrived for ten seconds. It is not used in a cluster. A managed agent has 10 seconds. */
  readonly idlePullExpiresMs: number;
  /** The ack wait that the session assumes for its consumers (§8). It does not change the broker's setting. */
  readonly ackWaitMs: number;
  /** Maximum buffered live channel messages. When the buffer is full, the oldest are dropped. */
  readonly liveCapacity: number;
  /** Maximum total size of those messages, as they were sent. By default, only their number is limited. */
  readonly liveBytes?: number;
  /** Timeout for reads such as history, roster and channels. */
  readonly readTimeoutMs: number;
  /** Timeout for claiming a role request from the delivery service. */
  readonly takeTimeoutMs: number;
  /** Interval between presence updates. */
  readonly heartbeatMs: number;
  /** Timeout for `session.liveness`. */
  readonly probeTimeoutMs: number;
};

/** The defaults of the `limits` option of `connect`. */
export const DEFAULT_LIMITS: Limits = {
  publishTimeoutMs: 5000,
  maxPending: 4096,
  maxPendingBytes: 64 * 1024 * 1024,
  held: 192,
  roleHeld: 1,
  pulls: 48,
  pullExpiresMs: 2000,
  idlePullExpiresMs: 0,
  ackWaitMs: 60_000,
  liveCapacity: 10_000,
  readTimeoutMs: 5000,
  takeTimeoutMs: 2000,
  heartbeatMs: HEARTBEAT_MS,
  probeTimeoutMs: 2000,
};

/** Applies the defaults, and caps each time at the longest that a timer supports. */
export function resolveLimits(overrides: Partial<Limits> = {}): Required<Limits> {
  const limits = { ...DEFAULT_LIMITS, ...overrides, liveBytes: overrides.liveBytes ?? Infinity };
  for (const name of Object.keys(limits) as (keyof Limits)[]) {
    if (name.endsWith("Ms")) limits[name] = timerDelay(limits[name]);
  }
  return limits;
}

/** The default `publishTimeoutMs` in a cluster, which stores nothing while a stream elects a new leader. */
export const CLUSTER_PUBLISH_TIMEOUT_MS = 20_000;
