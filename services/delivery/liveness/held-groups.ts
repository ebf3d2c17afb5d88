/**
 * Tracks the member groups whose leases this process holds, and answers liveness probes while it holds any.
 *
 * Invariants
 * 1. Only a process that holds a group subscribes to probes. If none does, the broker reports no responders.
 * 2. After losing its last group, a process keeps answering briefly so that probes in flight get an accurate reply.
 */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { type LeaseHolder, groupLease, inspectLease, type LeaseRow } from "../../../shared/core/broker/leases/lease.ts";
import { ProbedService } from "../../../shared/core/contract/subjects.ts";
import { formatHolder, parseHolder } from "../../../shared/daemon/lease-holder.ts";
import { createLiveness } from "../../../shared/daemon/liveness.ts";
import type { ResponderState } from "../../../shared/messaging/contract/liveness.ts";

/**
 * One process of the service, not a workflow run. A newer process has a higher epoch (§13.1) and may take an older
 * one's leases before they expire.
 */
export type Run = {
  readonly uid: string;
  readonly epoch: number;
  readonly instanceId: string;
  readonly principal: string;
};

export function holderOf({ uid, epoch, instanceId, principal }: Run): LeaseHolder {
  return {
    holder: formatHolder(uid, epoch, instanceId),
    principal,
    isPredecessor: ({ holder }) => {
      const other = parseHolder(holder);
      return other.uid === uid && other.epoch < epoch;
    },
  };
}

export type TrackerOptions = {
  readonly space: string;
  /** Reads the number of member groups. */
  readonly groups: () => Promise<number>;
  readonly front: NatsConnection;
  readonly store: NatsConnection;
  /** This process's holder name in lease rows. */
  readonly holder: string;
  readonly onDropped: (why: string) => void;
  readonly unbindDelayMs?: number;
};

export type LivenessTracker = {
  readonly held: (group: number) => void;
  readonly lost: (group: number) => void;
  /** The front connection dropped. */
  readonly disconnected: () => void;
  readonly stop: () => void;
};

/** How long the process stays subscribed to probes after it loses its last group (invariant 2). */
const UNBIND_DELAY_MS = 1000;

export function createLivenessTracker(options: TrackerOptions): LivenessTracker {
  const { space, front, store, holder, onDropped, unbindDelayMs = UNBIND_DELAY_MS } = options;
  const held = new Set<number>();
  let unbindTimer: NodeJS.Timeout | undefined;
  const liveness = createLiveness({
    nc: front,
    space,
    service: ProbedService.Delivery,
    random: randomBytes,
    verdict: async () => {
      const leases = Array.from({ length: await options.groups() }, (_, n) => groupLease(space, n));
      return livenessStateFromLeases(await Promise.all(leases.map((lease) => inspectLease(store, lease))), holder);
    },
    onDropped,
  });
  return {
    held: (group) => {
      clearTimeout(unbindTimer);
      if (held.size === 0) liveness.bind();
      held.add(group);
    },
    lost: (group) => {
      held.delete(group);
      if (held.size > 0) return;
      clearTimeout(unbindTimer);
      unbindTimer = setTimeout(liveness.unbind, unbindDelayMs);
    },
    disconnected: liveness.disconnected,
    stop: () => {
      clearTimeout(unbindTimer);
      liveness.unbind();
    },
  };
}

export type ObservedLease = Pick<LeaseRow, "holder" | "ready"> | "none" | "unreadable";

/**
 * Derives the state that this process reports to liveness probes from the member group leases (§6.1). A lease is ready
 * once its holder is doing the work. The first match applies:
 *
 * - `bound`: this process holds a ready lease.
 * - `unknown`: a lease is unreadable.
 * - `stale`: another process holds a ready lease.
 * - `unbound`: no lease is ready.
 */
export function livenessStateFromLeases(leases: readonly ObservedLease[], holder: string): ResponderState {
  const ready = leases.flatMap((lease) => (typeof lease === "object" && lease.ready ? [lease.holder] : []));
  if (ready.includes(holder)) return "bound";
  if (leases.includes("unreadable")) return "unknown";
  return ready.length > 0 ? "stale" : "unbound";
}
