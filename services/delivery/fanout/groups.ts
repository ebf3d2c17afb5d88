/**
 * Runs fan-out for a space's member groups (`group-leases.ts`), pausing it to change their number (`regroup.ts`).
 *
 * Invariants
 * 1. The group count in effect is the one in the markers; the setting is only the target. Every process polls both, and
 *    checks them immediately after a fan-out writer fails.
 * 2. The process that changes the count holds the lease of group 0. That only avoids contention; correctness comes from
 *    compare-and-set on the markers.
 * 3. A join or leave goes to its group's fan-out writer. If another process runs that writer, the error names it.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { alignedDelay, pause, waitAtMost } from "../../../shared/core/async/wait.ts";
import {
  type LeaseHolder,
  type LeaseId,
  groupLease,
  readLease,
  takeLease,
} from "../../../shared/core/broker/leases/lease.ts";
import { renewUntilLost } from "../../../shared/core/broker/leases/renew.ts";
import {
  type GroupCountSetting,
  isRegroupDue,
  currentMarkers,
  readMarker,
} from "../../../shared/messaging/server/markers.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../shared/core/contract/errors.ts";
import { type Membership, WRITER_DETAIL } from "../../../shared/messaging/contract/delivery-shapes.ts";
import { type Lifecycle, groupOf } from "../../../shared/messaging/rows.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { parseHolder } from "../../../shared/daemon/lease-holder.ts";
import type { HandledReports } from "../handled/reports.ts";
import { type WakeSignal, createWakeSignal } from "./wake-signal.ts";
import { type GroupLeaseEvent, type GroupLeases, noWriterError, holdGroups } from "./group-leases.ts";
import { regroup } from "./regroup.ts";
import type { Change } from "./requests.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { type RetryPolicy, retry } from "../../../shared/core/async/retry.ts";

export type GroupsOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  /** Reads the configured group count. */
  readonly setting: GroupCountSetting;
  readonly instanceId: string;
  /** This process as a holder of leases. */
  readonly who: LeaseHolder;
  /** Number of processes serving the space, including this one. */
  readonly peers: number;
  readonly reports?: HandledReports;
  readonly onEvent: (event: GroupEvent) => void;
};

/** `numbered` announces the current group count. */
export type GroupEvent = GroupLeaseEvent | { readonly type: "numbered"; readonly groups: number };

export type Groups = {
  /** Submits a join or leave, and resolves once it is stored. */
  readonly change: (wanted: RequestedChange, caller: Caller, signal: AbortSignal) => Promise<Membership | undefined>;
  readonly stop: () => Promise<void>;
};

export type RequestedChange =
  | { readonly kind: "join"; readonly pattern: string; readonly cursor: number }
  | { readonly kind: "leave"; readonly pattern: string };

/** Poll interval for the group count. */
const POLL_MS = pollInterval(2500);
/** Most spaces have one group, and never change that. */
const SINGLE_GROUP_POLL_MS = pollInterval(5000);
const RETRY_MS = pollInterval(1000);
/** Poll interval while another process is regrouping. */
const BUSY_MS = 250;
const STOP_MS = 1500;
/** Groups move without an operator's command, so a join or leave waits for the new writer. Both are idempotent. */
const WHILE_GROUP_MOVES: RetryPolicy = {
  retryIf: ({ code }) => code === ErrorCode.Unavailable,
  delay: 100,
  timeoutMs: 4000,
};

type Supervisor = {
  readonly wakeSignal: WakeSignal;
  readonly stopping: AbortSignal;
  /** The running groups, or `undefined` while regrouping. */
  holding: GroupLeases | undefined;
};

export function superviseGroups(options: GroupsOptions): Groups {
  const { nc, space, instanceId } = options;
  const stopping = new AbortController();
  const wakeSignal = createWakeSignal(nc, space);
  stopping.signal.addEventListener("abort", wakeSignal.wake, { once: true });
  const supervisor: Supervisor = { wakeSignal, stopping: stopping.signal, holding: undefined };
  const running = supervise(options, supervisor);

  const submit: Groups["change"] = async (wanted, caller, signal) => {
    const { holding } = supervisor;
    if (holding === undefined) throw noWriterError();
    const lifecycle: Lifecycle = { ...caller, key: ledgerKey.acl(caller.principal, caller.uid) };
    const n = groupOf(lifecycle.key, holding.groups);
    const requests = holding.requests(n);
    if (requests === undefined) throw await wrongInstanceError(nc, groupLease(space, n), instanceId);
    const change: Change = { ...wanted, lifecycle };
    return requests.ask(change, signal);
  };
  return {
    change: (wanted, caller, signal) => retry({ ...WHILE_GROUP_MOVES, signal }, () => submit(wanted, caller, signal)),
    stop: async () => {
      stopping.abort();
      // Do not wait for an unreachable broker. Leases expire, and the next claim fences any unconfirmed batch.
      await waitAtMost(running, STOP_MS);
      wakeSignal.stop();
    },
  };
}

async function supervise(options: GroupsOptions, supervisor: Supervisor): Promise<void> {
  const { stopping } = supervisor;
  while (!stopping.aborted) {
    try {
      const { groups, isDue } = await readGroupCount(options);
      if (!isDue) await runGroups(options, supervisor, groups);
      else if (!(await regroupWithLease(options, supervisor))) await pause(BUSY_MS, stopping);
    } catch (thrown) {
      options.onEvent({ type: "failed", group: 0, error: toCotalError(thrown) });
      await pause(RETRY_MS, stopping);
    }
  }
}

async function readGroupCount({ nc, space, setting }: GroupsOptions) {
  const found = await currentMarkers(nc, space, setting);
  return { groups: found.length, isDue: isRegroupDue(found, await setting()) };
}

/** A cheap check that no regrouping is needed or in progress. Regrouping always starts with group 0. */
async function isCountStable({ nc, space, setting }: GroupsOptions, groups: number): Promise<boolean> {
  const [first, wanted] = await Promise.all([readMarker(nc, { space, group: 0 }), setting()]);
  // `of` is the group count in effect, and `state` is set only during regrouping.
  return wanted === groups && first.row?.of === groups && first.row.state === undefined;
}

/** Runs the groups until their count changes or needs to. */
async function runGroups(options: GroupsOptions, supervisor: Supervisor, groups: number): Promise<void> {
  const { wakeSignal, stopping } = supervisor;
  const ending = new AbortController();
  let pollEarly = new AbortController();
  const onStop = (): void => {
    ending.abort();
    pollEarly.abort();
  };
  const onEvent = (event: GroupLeaseEvent): void => {
    options.onEvent(event);
    // A writer fails or loses its lease when another process starts regrouping, so check the count now.
    if (event.type === "failed" || event.type === "lost") pollEarly.abort();
  };
  stopping.addEventListener("abort", onStop, { once: true });
  options.onEvent({ type: "numbered", groups });
  const holding = holdGroups({ ...options, groups, wakeSignal, onEvent }, ending.signal);
  supervisor.holding = holding;
  try {
    while (!ending.signal.aborted && !stopping.aborted) {
      await pause(alignedDelay(groups === 1 ? SINGLE_GROUP_POLL_MS : POLL_MS), pollEarly.signal);
      pollEarly = new AbortController();
      if (await isCountStable(options, groups).catch(() => true)) continue;
      const current = await readGroupCount(options).catch(() => undefined);
      if (current !== undefined && (current.isDue || current.groups !== groups)) ending.abort();
    }
  } finally {
    stopping.removeEventListener("abort", onStop);
    ending.abort();
    supervisor.holding = undefined;
    await holding.ended;
  }
}

/** Returns whether this process changed the count. It does nothing while another holds the lease of group 0. */
async function regroupWithLease(options: GroupsOptions, { wakeSignal, stopping }: Supervisor): Promise<boolean> {
  const { nc, space, instanceId, who, setting, onEvent } = options;
  const taken = await takeLease(nc, groupLease(space, 0), who);
  if (taken.kind !== "held") return false;
  const ending = new AbortController();
  const signal = AbortSignal.any([stopping, ending.signal]);
  const renewing = renewUntilLost(taken.hold, signal).finally(() => {
    ending.abort();
    wakeSignal.wake();
  });
  try {
    const deps = { nc, space, instanceId, wakeSignal, writer: createWriter({ nc }), wanted: setting };
    const newCount = await regroup({ ...deps, onEvent: (group, event) => onEvent({ ...event, group }) }, signal);
    return newCount !== undefined;
  } finally {
    ending.abort();
    await renewing;
    if (taken.hold.isHeld()) await taken.hold.release().catch(() => undefined);
  }
}

async function wrongInstanceError(nc: NatsConnection, location: LeaseId, me: string): Promise<CotalError> {
  const lease = await readLease(nc, location);
  const instanceId = lease && parseHolder(lease.row.holder).detail;
  // The lease may still name this instance from before it restarted.
  if (instanceId === undefined || instanceId === me) return noWriterError();
  return new CotalError(ErrorCode.FailedPrecondition, "another delivery instance serves this member's group", {
    outcome: Outcome.NotExecuted,
    next: "send the request to that instance",
    details: [{ kind: WRITER_DETAIL, instanceId }],
  });
}
