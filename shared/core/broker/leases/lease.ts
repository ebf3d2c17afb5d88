/**
 * Leases choose which of a service's processes performs a task (a "duty"), such as fan-out. Each lease is a KV row.
 *
 * A lease only avoids duplicate work. Safety comes from fencing the write itself, with a group marker or a
 * compare-and-set, so two simultaneous holders are wasteful but harmless.
 *
 * Invariants
 * 1. A lease's epoch is the revision at which it was acquired. It increases with every acquisition and does not depend
 *    on a clock.
 * 2. A lease is lost only through a failed compare-and-set or a row naming another holder, never through time alone. A
 *    process that resumes after a pause checks the row.
 * 3. A row's age is measured entirely by the broker's clock. An expired row can be taken over, and the previous holder
 *    finds out at its next renewal.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { type UncheckedRow, Bucket } from "../storage/bucket.ts";
import { TIMINGS } from "../../async/timings.ts";
import { ErrorCode } from "../../contract/errors.ts";
import { leaseKey, spaceNames } from "../../contract/names.ts";
import { streamState } from "../streams/ensure.ts";
import { isCode, isUnknownOutcome } from "../errors.ts";
import { type Writer, unlessConflict } from "../storage/write.ts";

export const LEASE_TTL_MS = TIMINGS.leaseTtlMs;
export const LEASE_RENEW_MS = LEASE_TTL_MS / 3;

/** A lease as stored. The acquiring write cannot know its own revision, so it stores `epoch` 0; renewals fill it in. */
export const LeaseRow = z.strictObject({
  v: z.literal(1),
  /** Identifies the instance that holds the lease. */
  holder: z.string().min(1),
  principal: z.string(),
  epoch: z.number().int().nonnegative(),
  /** True once the holder is performing the duty. */
  ready: z.boolean(),
  /** The holder's wall clock in milliseconds, for display only. */
  at: z.number(),
});
export type LeaseRow = z.infer<typeof LeaseRow>;

export type LeaseId = {
  readonly space: string;
  readonly service: string;
  readonly duty: string;
  /** Selects one of a duty's several leases, such as the one for a member group. */
  readonly n?: number;
};

/** The lease for a member group's fan-out writer. */
export const groupLease = (space: string, n: number): LeaseId => ({
  space,
  service: "delivery",
  duty: "fanout",
  n,
});

export type LeaseHolder = {
  readonly holder: string;
  readonly principal: string;
  /** Whether an older process of this service holds the row. If so, it can be taken over before it expires. */
  readonly isPredecessor?: (row: LeaseRow) => boolean;
};

export type LeaseClock = {
  /** Wall clock, for `at`. */
  readonly now?: () => number;
  /** The broker's clock in milliseconds. By default the broker is queried. */
  readonly brokerNow?: () => Promise<number>;
};

export type HeldLease = {
  readonly epoch: number;
  /** False once the lease is released or known to be lost. */
  readonly isHeld: () => boolean;
  /** Rewrites the row. Returns false if the lease is lost, and throws if the broker is unreachable. */
  readonly renew: (ready?: boolean) => Promise<boolean>;
  /** Frees the lease for immediate takeover. Safe to call after losing it. */
  readonly release: () => Promise<void>;
};

export type TakeResult =
  | { readonly kind: "held"; readonly hold: HeldLease }
  /** Another holder has an unexpired lease. `row` is `undefined` if it cannot be parsed. */
  | { readonly kind: "busy"; readonly row: LeaseRow | undefined };

export type FoundLease = {
  readonly row: LeaseRow;
  readonly revision: number;
  readonly epoch: number;
  readonly timeMs: number;
};

type Location = { readonly leases: Bucket; readonly key: string };

function locate(store: NatsConnection, { space, service, duty, n }: LeaseId, writer?: Writer): Location {
  return { leases: new Bucket(store, spaceNames(space).bucket.leases, writer), key: leaseKey(service, duty, n) };
}

/** `deleted` means released. An unparseable `row` may be from a newer version, so it is respected until it expires. */
type StoredLease = UncheckedRow & { readonly row: LeaseRow | undefined };

async function readStored({ leases, key }: Location): Promise<StoredLease | undefined> {
  const found = await leases.get(key);
  return found && { ...found, row: LeaseRow.safeParse(found.value).data };
}

/** Reads the current holder from the stream leader, without checking for expiry. */
export async function readLease(nc: NatsConnection, id: LeaseId): Promise<FoundLease | undefined> {
  return toFoundLease(await readStored(locate(nc, id)));
}

function toFoundLease(found: StoredLease | undefined): FoundLease | undefined {
  if (found?.row === undefined) return undefined;
  const { row, revision, timeMs } = found;
  return { row, revision, timeMs, epoch: row.epoch === 0 ? revision : row.epoch };
}

/** Like `readLease`, but distinguishes an unreadable row from a missing one. */
export async function inspectLease(nc: NatsConnection, id: LeaseId): Promise<LeaseRow | "none" | "unreadable"> {
  const found = await readStored(locate(nc, id));
  if (found === undefined || found.deleted) return "none";
  return found.row ?? "unreadable";
}

/** Lists the unexpired leases of a numbered duty. They are taken from `n` = 0 up, so it stops at an unused `n`. */
export async function listHeld(nc: NatsConnection, duty: Omit<LeaseId, "n">, maxSlots: number): Promise<FoundLease[]> {
  const brokerNow = await brokerClock(nc, locate(nc, duty).leases.stream);
  const held: FoundLease[] = [];
  for (let n = 0; n < maxSlots; n += 1) {
    const found = await readStored(locate(nc, { ...duty, n }));
    if (found === undefined) break;
    const lease = toFoundLease(found);
    if (lease !== undefined && brokerNow - lease.timeMs < LEASE_TTL_MS) held.push(lease);
  }
  return held;
}

/** Takes a lease that is free, expired, released, already this holder's, or an older process's (`isPredecessor`). */
export async function takeLease(
  nc: NatsConnection,
  id: LeaseId,
  claimant: LeaseHolder,
  clock: LeaseClock = {},
  writer?: Writer,
): Promise<TakeResult> {
  const location = locate(nc, id, writer);
  const { leases, key } = location;
  const found = await readStored(location);
  if (found !== undefined && !found.deleted && !isOwn(found.row, claimant)) {
    const brokerNow = await (clock.brokerNow ?? (() => brokerClock(nc, leases.stream)))();
    if (brokerNow - found.timeMs < LEASE_TTL_MS) return { kind: "busy", row: found.row };
  }
  const revision = await leases.tryPut(key, rowOf(claimant, 0, false, clock), { ifRevision: found?.revision });
  if (revision === undefined) return { kind: "busy", row: (await readStored(location))?.row };
  return { kind: "held", hold: createHeldLease(location, claimant, revision, clock) };
}

function isOwn(row: LeaseRow | undefined, { holder, isPredecessor }: LeaseHolder): boolean {
  return row !== undefined && (row.holder === holder || isPredecessor?.(row) === true);
}

const brokerClock = async (nc: NatsConnection, stream: string): Promise<number> => (await streamState(nc, stream)).atMs;

function rowOf(claimant: LeaseHolder, epoch: number, ready: boolean, { now = Date.now }: LeaseClock): LeaseRow {
  return { v: 1, holder: claimant.holder, principal: claimant.principal, epoch, ready, at: now() };
}

function createHeldLease(location: Location, claimant: LeaseHolder, epoch: number, clock: LeaseClock): HeldLease {
  const { leases, key } = location;
  let revision = epoch;
  let isHeld = true;
  let isReady = false;

  /** Rereads the row after a failed write, whose ack may just be lost. If it is still ours, uses its revision. */
  const confirmStillHeld = async (): Promise<boolean> => {
    const found = await readStored(location);
    const isOurs = found?.row?.holder === claimant.holder && (found.row.epoch === epoch || found.revision === epoch);
    if (isOurs) ({ revision } = found);
    isHeld = isOurs;
    return isOurs;
  };

  const write = async (row: LeaseRow): Promise<boolean> => {
    if (!isHeld) return false;
    for (let tries = 1; ; tries += 1) {
      try {
        revision = await leases.put(key, row, { ifRevision: revision });
        return true;
      } catch (error) {
        const isResolvable = isCode(error, ErrorCode.Conflict) || isUnknownOutcome(error);
        if (!isResolvable || tries > 1) throw error;
        if (!(await confirmStillHeld())) return false;
      }
    }
  };

  return {
    epoch,
    isHeld: () => isHeld,
    renew: (ready = isReady) => {
      isReady = ready;
      return write(rowOf(claimant, epoch, ready, clock));
    },
    release: async () => {
      if (!isHeld) return;
      isHeld = false;
      await unlessConflict(leases.delete(key, { ifRevision: revision }));
    },
  };
}
