/**
 * Queues received items in memory until the reader (the application's inbox loop or handler) asks for them.
 *
 * Invariants
 * 1. Each source has its own queue, or lane. The durable and history lanes never drop entries, because their sources
 *    apply backpressure. The live lane is bounded in count and size, and drops its oldest entries. The payload never
 *    determines the lane.
 * 2. The reader gets entries in arrival order across lanes.
 * 3. A failure is thrown to the reader once, and reading can continue afterwards.
 * 4. A role request must be claimed before the reader gets it, by its `EntryClaim`. Claiming
 *    ends the sender's chance to cancel (§8.1), so it starts only when the entry is next and a reader is waiting. If
 *    the claim cannot be made yet, the entry is deferred: it keeps its place but does not block later ones.
 * 5. A reader that has room for several entries counts as several readers. Their claims overlap, but the order holds.
 */
import type { CotalError } from "../../../core/contract/errors.ts";
import { createFifo } from "./fifo.ts";

export const Lane = { Durable: 0, History: 1, Live: 2 } as const;
export type Lane = (typeof Lane)[keyof typeof Lane];

/** `show` gives the entry to the reader, `gone` discards it, and `later` skips it until `retry` is called. */
export type ClaimDecision = "show" | "gone" | "later";

export type EntryClaim = {
  /** Tries to claim the role request, just before the reader would get it. Never rejects. */
  readonly open: () => Promise<ClaimDecision>;
  /** True if this session no longer has the request, for example because it was NAKed. */
  readonly isGone: () => boolean;
};

export type Mailbox<Entry> = {
  /** `bytes` is the size of a live message. */
  readonly push: (lane: Lane, entry: Entry, bytes?: number) => void;
  readonly pushUnclaimed: (claim: EntryClaim, entry: Entry) => void;
  /** Makes deferred entries eligible again. */
  readonly retry: () => void;
  /** Lists the entries in order, without removing any or claiming it. */
  readonly peek: () => Entry[];
  /**
   * Resolves with the next entry, or `undefined` once closed. Rejects with an error passed to `fail`. `room` is how many
   * entries the reader would take right away.
   */
  readonly next: (room?: () => number) => Promise<Entry | undefined>;
  /** Returns the next entry if it is available now and needs no claim. */
  readonly poll: () => Entry | undefined;
  /** Resolves a pending `next` with `undefined`. */
  readonly release: () => void;
  readonly waiting: (lane: Lane) => number;
  /** Resolves when the lane holds fewer than `below` entries, or the mailbox is closed. */
  readonly waitForCapacity: (lane: Lane, below: number) => Promise<void>;
  readonly fail: (error: CotalError) => void;
  /** Clears a failure that has not been thrown yet. */
  readonly recover: () => void;
  /** Ends reading and returns the unread entries. */
  readonly close: () => Entry[];
};

export type MailboxOptions<Entry> = {
  readonly liveCapacity: number;
  readonly liveBytes?: number;
  /** Called for each entry dropped from the live lane. */
  readonly onDropped: (entry: Entry) => void;
};

type Slot<Entry> = { readonly order: number; readonly entry: Entry; readonly bytes: number };
type Unclaimed<Entry> = Slot<Entry> & {
  readonly claim: EntryClaim;
  isDeferred: boolean;
  early?: EarlyClaim | undefined;
};
/** A claim that was started before the entry was next. */
type EarlyClaim = { readonly decision: Promise<ClaimDecision>; readonly startedAt: number };
type Reader<Entry> = {
  readonly resolve: (entry: Entry | undefined) => void;
  readonly reject: (error: CotalError) => void;
  readonly room: () => number;
};

/** Stays below the number of takes that the delivery service accepts from one holder at once. */
const MAX_CLAIMS = 32;
/** An older claim is repeated, because another holder may have got the request since. */
const EARLY_CLAIM_MS = 1000;

async function openClaim(slot: Unclaimed<unknown>): Promise<ClaimDecision> {
  const { early, claim } = slot;
  if (early === undefined) return claim.open();
  slot.early = undefined;
  const decision = await early.decision;
  const isRecent = performance.now() - early.startedAt < EARLY_CLAIM_MS;
  // The retry that `later` waits for may already have been announced.
  return decision !== "later" && isRecent && !claim.isGone() ? decision : claim.open();
}

export function createMailbox<Entry>(options: MailboxOptions<Entry>): Mailbox<Entry> {
  const lanes = [createFifo<Slot<Entry>>(), createFifo<Slot<Entry>>(), createFifo<Slot<Entry>>()] as const;
  /** Role requests, in arrival order and outside the lanes. The session's `limits.roleHeld` keeps this list short. */
  let unclaimed: Unclaimed<Entry>[] = [];
  let beingClaimed: Unclaimed<Entry> | undefined;
  const capacityWaiters = new Set<() => void>();
  let order = 0;
  let failure: CotalError | undefined;
  let closed = false;
  let reader: Reader<Entry> | undefined;

  const liveLimits = { count: options.liveCapacity, bytes: options.liveBytes ?? Infinity };
  const onDropped = ({ entry }: Slot<Entry>): void => options.onDropped(entry);

  const oldestLane = () => {
    let first: (typeof lanes)[number] | undefined;
    for (const lane of lanes) {
      const head = lane.peek();
      if (head === undefined) continue;
      if (first === undefined || head.order < (first.peek()?.order ?? 0)) first = lane;
    }
    return first;
  };
  const dequeue = (lane: (typeof lanes)[number] | undefined): Slot<Entry> | undefined => {
    const slot = lane?.shift();
    if (slot !== undefined) for (const check of capacityWaiters) check();
    return slot;
  };
  const removeGated = (slot: Unclaimed<Entry>): void => {
    unclaimed = unclaimed.filter((other) => other !== slot);
  };
  const pruneUnclaimed = (): Unclaimed<Entry>[] => (unclaimed = unclaimed.filter(({ claim }) => !claim.isGone()));
  /** Entries of the lanes could use up the reader's room, so nothing is claimed ahead while there are any. */
  const claimAhead = (): void => {
    if (reader === undefined || closed || oldestLane() !== undefined) return;
    const eligible = unclaimed.filter((slot) => !slot.isDeferred && slot !== beingClaimed);
    for (const slot of eligible.slice(0, Math.max(0, Math.min(reader.room(), MAX_CLAIMS) - 1)))
      slot.early ??= { decision: slot.claim.open(), startedAt: performance.now() };
  };
  const claimAndDeliver = async (slot: Unclaimed<Entry>): Promise<void> => {
    beingClaimed = slot;
    const claiming = openClaim(slot);
    claimAhead();
    const decision = await claiming;
    beingClaimed = undefined;
    if (decision === "later") slot.isDeferred = true;
    // If the reader stopped waiting, the entry stays queued and its claim is tried again later.
    if (decision === "show" && (reader === undefined || !unclaimed.includes(slot))) return serveReader();
    if (decision !== "later") removeGated(slot);
    if (decision !== "show") return serveReader();
    const waiting = reader;
    reader = undefined;
    waiting?.resolve(slot.entry);
  };
  /** The first eligible unclaimed entry, if it arrived before the head of this lane. */
  const unclaimedBefore = (lane: (typeof lanes)[number] | undefined): Unclaimed<Entry> | undefined => {
    const candidate = closed ? undefined : unclaimed.find(({ isDeferred }) => !isDeferred);
    return candidate !== undefined && candidate.order < (lane?.peek()?.order ?? Number.POSITIVE_INFINITY)
      ? candidate
      : undefined;
  };
  const serveReader = (): void => {
    if (reader === undefined) return;
    if (beingClaimed !== undefined) return claimAhead();
    const waiting = reader;
    const lane = oldestLane();
    const candidate = unclaimedBefore(lane);
    if (candidate !== undefined) return void claimAndDeliver(candidate);
    const slot = dequeue(lane);
    if (slot === undefined && failure === undefined && !closed) return;
    reader = undefined;
    if (slot !== undefined) return waiting.resolve(slot.entry);
    if (failure === undefined) return waiting.resolve(undefined);
    const error = failure;
    failure = undefined;
    waiting.reject(error);
  };

  return {
    push: (lane, entry, bytes = 0) => {
      if (closed) return;
      lanes[lane].push({ order: (order += 1), entry, bytes });
      if (lane === Lane.Live) lanes[lane].trim(liveLimits, onDropped);
      serveReader();
    },
    pushUnclaimed: (claim, entry) => {
      if (closed) return;
      pruneUnclaimed().push({ order: (order += 1), entry, bytes: 0, claim, isDeferred: false });
      serveReader();
    },
    retry: () => {
      for (const slot of unclaimed) slot.isDeferred = false;
      serveReader();
    },
    peek: () =>
      [...lanes.flatMap((lane) => lane.all()), ...pruneUnclaimed()]
        .toSorted((a, b) => a.order - b.order)
        .map(({ entry }) => entry),
    next: (room = () => 1) =>
      new Promise((resolve, reject) => {
        reader?.resolve(undefined);
        reader = { resolve, reject, room };
        serveReader();
      }),
    poll: () => {
      if (reader !== undefined || beingClaimed !== undefined) return undefined;
      const lane = oldestLane();
      return unclaimedBefore(lane) === undefined ? dequeue(lane)?.entry : undefined;
    },
    release: () => {
      reader?.resolve(undefined);
      reader = undefined;
    },
    waiting: (lane) => lanes[lane].size(),
    waitForCapacity: (lane, below) =>
      new Promise((resolve) => {
        const check = (): void => {
          if (!closed && lanes[lane].size() >= below) return;
          capacityWaiters.delete(check);
          resolve();
        };
        capacityWaiters.add(check);
        check();
      }),
    fail: (error) => {
      failure = error;
      serveReader();
    },
    recover: () => {
      failure = undefined;
    },
    close: () => {
      closed = true;
      const unread: Entry[] = [];
      for (let slot = dequeue(oldestLane()); slot !== undefined; slot = dequeue(oldestLane())) unread.push(slot.entry);
      unread.push(...pruneUnclaimed().map(({ entry }) => entry));
      unclaimed = [];
      for (const check of capacityWaiters) check();
      serveReader();
      return unread;
    },
  };
}
