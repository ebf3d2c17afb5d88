/**
 * Acquires leases on member groups and runs a fan-out writer for each, for a fixed group count.
 *
 * Invariants
 * 1. Correctness does not depend on the lease. Copies are committed with a compare-and-set on the group's marker
 *    (`marker.ts`), so two processes that both believe they hold the lease only waste work.
 * 2. A failed writer is restarted with backoff while the lease is held.
 * 3. A process takes the groups that the provisioner has assigned to it. Until the assignment lists it, it takes up to
 *    its share from older processes instead, so that restarts are fast. Otherwise it takes only free or expired leases.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { alignedDelay, pause } from "../../../shared/core/async/wait.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import {
  type HeldLease,
  type LeaseHolder,
  type LeaseRow,
  groupLease,
  takeLease,
} from "../../../shared/core/broker/leases/lease.ts";
import { renewUntilLost } from "../../../shared/core/broker/leases/renew.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../shared/core/contract/errors.ts";
import { parseHolder } from "../../../shared/daemon/lease-holder.ts";
import type { HandledReports } from "../handled/reports.ts";
import type { WakeSignal } from "./wake-signal.ts";
import { type Requests, createRequests } from "./requests.ts";
import type { FanoutEvent } from "./types.ts";
import { writeGroup } from "./writer.ts";
import { readAssignment } from "../../../shared/messaging/server/group-assignment.ts";

export type GroupLeaseEvent =
  | (FanoutEvent & { readonly group: number })
  | { readonly type: "held" | "lost"; readonly group: number }
  | { readonly type: "failed"; readonly group: number; readonly error: CotalError };

export type GroupLeaseOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly groups: number;
  readonly instanceId: string;
  readonly who: LeaseHolder;
  /** Number of processes serving the space, including this one. */
  readonly peers: number;
  readonly reports?: HandledReports;
  readonly wakeSignal: WakeSignal;
  readonly onEvent: (event: GroupLeaseEvent) => void;
};

export type GroupLeases = {
  readonly groups: number;
  /** The group's queue of membership changes, or `undefined` if this process does not write the group. */
  readonly requests: (group: number) => Requests | undefined;
  /** Resolves after the stop signal, once all leases are released. */
  readonly ended: Promise<void>;
};

const POLL_MS = pollInterval(1000);
const BACKOFF = { baseMs: 50, capMs: 5000 };

type Group = { readonly wakeSignal: WakeSignal; readonly requests: Requests; isHeld: boolean };

export function holdGroups(options: GroupLeaseOptions, stopping: AbortSignal): GroupLeases {
  const { groups, peers, wakeSignal } = options;
  const all: Group[] = Array.from({ length: groups }, () => {
    const groupSignal = wakeSignal.fork();
    stopping.addEventListener("abort", groupSignal.stop, { once: true });
    return { wakeSignal: groupSignal, requests: createRequests(groupSignal.wake), isHeld: false };
  });
  const share = { left: Math.ceil(groups / peers) };
  const running = all.map((group, n) => superviseGroup(options, { group, n, share }, stopping));
  return {
    groups,
    requests: (n) => (all[n]?.isHeld === true ? all[n].requests : undefined),
    ended: Promise.all(running).then(() => undefined),
  };
}

type GroupSlot = {
  readonly group: Group;
  readonly n: number;
  /** How many more groups this process may take from older ones. */
  readonly share: { left: number };
};

async function superviseGroup(options: GroupLeaseOptions, slot: GroupSlot, stopping: AbortSignal): Promise<void> {
  while (!stopping.aborted) {
    try {
      const lease = await acquireLease(options, slot);
      if (lease !== undefined) await holdGroup(options, slot, lease, stopping);
    } catch (thrown) {
      options.onEvent({ type: "failed", group: slot.n, error: toCotalError(thrown) });
    }
    await pause(alignedDelay(POLL_MS), stopping);
  }
}

async function acquireLease(options: GroupLeaseOptions, slot: GroupSlot): Promise<HeldLease | undefined> {
  const { nc, space, groups, who } = options;
  const me = processOf(who);
  const assignment = (await readAssignment({ store: nc, space }))?.value;
  if (assignment?.processes.includes(me) !== true) return acquireShare(options, slot);
  const isMine = assignment.writers.length === groups && assignment.writers[slot.n] === me;
  // A process that started after the assignment keeps its share until the next one.
  const isPredecessor = (row: LeaseRow): boolean =>
    isMine && (assignment.processes.includes(processOf(row)) || who.isPredecessor?.(row) === true);
  const taken = await takeLease(nc, groupLease(space, slot.n), { ...who, isPredecessor });
  return taken.kind === "held" ? taken.hold : undefined;
}

const processOf = ({ holder }: { readonly holder: string }): string => parseHolder(holder).process;

async function acquireShare(
  { nc, space, who }: GroupLeaseOptions,
  { n, share }: GroupSlot,
): Promise<HeldLease | undefined> {
  const location = groupLease(space, n);
  const { holder, principal } = who;
  // Count this group against the share before awaiting, because the other groups' loops draw on it concurrently.
  const mayPreempt = share.left > 0;
  if (mayPreempt) share.left -= 1;
  let lease: HeldLease | undefined;
  try {
    // `who.isPredecessor` permits taking an older process's lease. Without it, the lease must be free or expired.
    const taken = await takeLease(nc, location, mayPreempt ? who : { holder, principal });
    if (taken.kind === "held") ({ hold: lease } = taken);
  } finally {
    if (mayPreempt && lease === undefined) share.left += 1;
  }
  return lease;
}

async function holdGroup(
  options: GroupLeaseOptions,
  slot: GroupSlot,
  lease: HeldLease,
  stopping: AbortSignal,
): Promise<void> {
  const { group, n } = slot;
  const ending = new AbortController();
  const signal = AbortSignal.any([stopping, ending.signal]);
  options.onEvent({ type: "held", group: n });
  group.isHeld = true;
  const renewing = renewUntilLost(lease, signal).finally(() => {
    ending.abort();
    group.wakeSignal.wake();
  });
  try {
    await runWriter(options, slot, lease, signal);
  } finally {
    group.isHeld = false;
    ending.abort();
    await renewing;
    group.requests.rejectAll(noWriterError());
    options.onEvent({ type: "lost", group: n });
    if (lease.isHeld()) await lease.release().catch(() => undefined);
  }
}

async function runWriter(
  options: GroupLeaseOptions,
  { group, n }: GroupSlot,
  lease: HeldLease,
  signal: AbortSignal,
): Promise<void> {
  const { nc, space, groups, instanceId, onEvent } = options;
  let retries = 0;
  while (!signal.aborted) {
    const startedAt = performance.now();
    try {
      const writer = createWriter({ nc });
      const emit = (event: FanoutEvent): void => onEvent({ ...event, group: n });
      const { wakeSignal, requests } = group;
      const writerOptions = { nc, space, groups, writer, wakeSignal, group: n, instanceId, requests };
      await writeGroup({ ...writerOptions, reports: options.reports, onEvent: emit }, signal);
    } catch (thrown) {
      // A conflict means that another writer claimed the marker. Stop if a renewal shows that the lease is lost too.
      // If the renewal cannot reach the broker, assume that it is still held. `renew`'s argument is the `ready` flag.
      if (isCode(thrown, ErrorCode.Conflict) && !(await lease.renew(true).catch(() => true))) return;
      onEvent({ type: "failed", group: n, error: toCotalError(thrown) });
      retries = performance.now() - startedAt > BACKOFF.capMs ? 0 : retries + 1;
      await pause(backoffDelay(BACKOFF, retries), signal);
    }
  }
}

export function noWriterError(): CotalError {
  return new CotalError(ErrorCode.Unavailable, "no delivery instance is serving this member's group", {
    outcome: Outcome.Unknown,
    next: "try again in a moment",
  });
}
