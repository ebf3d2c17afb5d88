/**
 * One destination's notifications, in a file: those that wait to be sent, and the keys of those already reported.
 *
 * Invariants
 * 1. One write queues a notification and remembers its key. It is removed only after it was accepted, so a crash can
 *    repeat it, with the same id, but cannot lose it.
 * 2. Notifications that are given up are counted, and `cotal doctor` reports them.
 */
import { randomBytes } from "node:crypto";
import { z } from "zod";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { readStored } from "../files.ts";
import type { Destination, Failure } from "./destinations.ts";
import { Event, chosenEvent } from "./events.ts";
import { withAddedType } from "../migrations/added-types.ts";

const Queued = z.preprocess(withAddedType, z.object({ id: z.string(), queuedAt: z.number(), event: Event }));
type Queued = z.infer<typeof Queued>;

const toQueued = (event: Event): Queued => ({ id: newId(), queuedAt: Date.now(), event });

const OutboxState = z.object({
  /** Identifies the settings. A destination that was removed and set again starts afresh. */
  since: z.number().optional(),
  /** Runs that ended before this time have been reported, or are older than the destination. */
  runsAfter: z.number(),
  /** The time of each reported event, by key. */
  known: z.record(z.string(), z.number()),
  queue: z.array(Queued),
  failing: z.object({ since: z.number(), attempts: z.number(), reason: z.string() }).optional(),
  dropped: z.object({ at: z.number(), count: z.number() }).optional(),
});
export type OutboxState = z.infer<typeof OutboxState>;

/** What one look at the space found. */
export type Observation = {
  readonly events: readonly Event[];
  /** Whether the condition with this key is over, so that it would be reported again. */
  readonly isOver: (key: string) => boolean;
};

export type OutboxListener = (state: OutboxState, result?: "sent" | "failed" | "dropped", count?: number) => void;

export const DAY_MS = 86_400_000;
const MAX_AGE_MS = 3 * DAY_MS;
const MAX_QUEUED = 1000;
/** A longer queue becomes one notification on the desktop. */
const MAX_POP_UPS = 5;
const BACKOFF = { baseMs: pollInterval(5000), capMs: pollInterval(600_000), jitter: 0.25 };
const MAX_RETRY_AFTER_MS = 3_600_000;
/** Runs are not stored in the order of their ends, because hosts take time to write and their clocks differ. */
const REORDERING_MS = 3_600_000;

const isEnd = (key: string): boolean => key.startsWith("ended-run/");
export const newId = (): string => `msg_${randomBytes(16).toString("hex")}`;

export function readOutbox(file: string, { since }: Destination): OutboxState | undefined {
  const stored = readStored(file, OutboxState);
  return stored?.since === since ? stored : undefined;
}

export class Outbox {
  readonly #file: string;
  readonly #destination: Destination;
  readonly #listener: OutboxListener;
  #state: OutboxState;
  #added = Promise.withResolvers<undefined>();

  constructor(file: string, destination: Destination, listener: OutboxListener) {
    [this.#file, this.#destination, this.#listener] = [file, destination, listener];
    const { since } = destination;
    this.#state = readOutbox(file, destination) ?? { since, runsAfter: since ?? Date.now(), known: {}, queue: [] };
    this.#save({});
  }

  observe({ events, isOver }: Observation): void {
    const before = this.#state;
    const fresh = events.filter(({ key, at }) => !(key in before.known) && !(isEnd(key) && at < before.runsAfter));
    const runsAfter = fresh
      .filter(({ key }) => isEnd(key))
      .reduce((latest, { at }) => Math.max(latest, at - REORDERING_MS), before.runsAfter);
    const known = [...Object.entries(before.known), ...fresh.map(({ key, at }) => [key, at] as const)].filter(
      ([key, at]) => (isEnd(key) ? at >= runsAfter : !isOver(key)),
    );
    if (fresh.length === 0 && known.length === Object.keys(before.known).length) return;
    const wanted = fresh.flatMap((event) => chosenEvent(event, this.#destination) ?? []);
    const queue = [...before.queue, ...wanted.map(toQueued)];
    this.#keep(queue, queue.slice(-MAX_QUEUED), { runsAfter, known: Object.fromEntries(known) });
    this.#added.resolve(undefined);
  }

  /** Sends the queue in order, until the signal aborts. After a restart, the first attempt is made at once. */
  async deliver(signal: AbortSignal): Promise<void> {
    signal.addEventListener("abort", () => this.#added.resolve(undefined));
    while (!signal.aborted) {
      const { queue } = this.#state;
      const [first] = queue;
      if (first === undefined) {
        await (this.#added = Promise.withResolvers()).promise;
        continue;
      }
      const batch = this.#destination.name === "desktop" && queue.length > MAX_POP_UPS ? queue : [first];
      const failure = await this.#send(first, batch.length - 1, signal);
      const rest = this.#state.queue.filter((queued) => !batch.includes(queued));
      if (failure === undefined) {
        this.#save({ queue: rest, failing: undefined });
        this.#listener(this.#state, "sent", batch.length);
      } else if (!signal.aborted) {
        // A message that the receiver objects to must not hold up the others.
        const reordered = [...rest, ...this.#state.queue.filter((queued) => batch.includes(queued))];
        await pause(this.#fail(failure, failure.isRejected === true ? reordered : this.#state.queue), signal);
      }
    }
  }

  async #send({ id, event }: Queued, others: number, signal: AbortSignal): Promise<Failure | undefined> {
    const summary = others === 0 ? event.summary : `${event.summary} There are ${others} more notifications.`;
    try {
      return await this.#destination.send(id, { ...event, summary }, signal);
    } catch (thrown) {
      return { reason: toCotalError(thrown).message };
    }
  }

  /** Returns how long to wait. */
  #fail({ reason, retryAfterMs = 0 }: Failure, queue: Queued[]): number {
    const { since = Date.now(), attempts = 0 } = this.#state.failing ?? {};
    const recent = queue.filter(({ queuedAt }) => queuedAt > Date.now() - MAX_AGE_MS);
    this.#keep(queue, recent, { failing: { since, attempts: attempts + 1, reason } });
    this.#listener(this.#state, "failed", 1);
    return Math.max(backoffDelay(BACKOFF, attempts), Math.min(retryAfterMs, MAX_RETRY_AFTER_MS));
  }

  #keep(all: readonly Queued[], queue: Queued[], change: Partial<OutboxState>): void {
    const count = all.length - queue.length;
    const { dropped } = this.#state;
    const earlier = dropped !== undefined && dropped.at > Date.now() - DAY_MS ? dropped.count : 0;
    this.#save({ ...change, queue, ...(count > 0 && { dropped: { at: Date.now(), count: earlier + count } }) });
    if (count > 0) this.#listener(this.#state, "dropped", count);
  }

  #save(change: Partial<OutboxState>): void {
    const state = { ...this.#state, ...change };
    writePrivate(this.#file, JSON.stringify(state));
    this.#state = state;
    this.#listener(state);
  }
}
