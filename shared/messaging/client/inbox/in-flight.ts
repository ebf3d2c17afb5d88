/**
 * Tracks channel posts that are in flight: queued for the application or being handled by it (§4, §8).
 *
 * A post can arrive three ways: live, from history, and as the copy stored for this member (the durable copy). Only
 * that copy needs an ack, sent through its `Hold`. The application sees the post once, whichever way arrives first.
 *
 * Invariants
 * 1. If the durable copy arrives while the post is in flight, it is acknowledged or NAKed when the post is.
 * 2. A handled post is added to `seen`, which discards later arrivals. A NAKed or dropped post is left out of `seen` if
 *    it has or expects a durable copy, so that the copy can deliver it again.
 */
import { TransientMap } from "../../../core/async/transient-map.ts";
import type { DeliveryCount, Hold } from "./unacknowledged.ts";
import type { Seen } from "./seen.ts";

export type AckHandle = Pick<Hold, "trackDeliveries" | "ack" | "nak">;

export type InFlightMessages = {
  /**
   * Starts tracking a message, or returns `undefined` for a duplicate. `hold` is its durable copy, if that arrived
   * first; `expectsCopy` says whether one will come.
   */
  readonly track: (key: string, expectsCopy: () => boolean, hold?: AckHandle) => AckHandle | undefined;
  /** Attaches a durable copy. Returns false if the message is not in flight. */
  readonly attach: (key: string, hold: AckHandle) => boolean;
  /** Marks a post that the application will not see, and that expects a durable copy, as handled. */
  readonly skip: (key: string) => void;
};

/** `report` is called for a post that was handled before its durable copy arrived, to add it to the handled report. */
export function createInFlightMessages(seen: Seen, report: Tracking["report"] = () => undefined): InFlightMessages {
  const byKey = new TransientMap<string, InFlightMessage>();
  return {
    track: (key, expectsCopy, hold) => {
      if (byKey.has(key) || seen.has(key)) return undefined;
      const message = new InFlightMessage({ key, expectsCopy, byKey, seen, report }, hold);
      byKey.set(key, message);
      return message;
    },
    skip: report,
    attach: (key, hold) => {
      const message = byKey.get(key);
      message?.attach(hold);
      return message !== undefined;
    },
  };
}

type Tracking = {
  readonly key: string;
  readonly expectsCopy: () => boolean;
  readonly byKey: TransientMap<string, InFlightMessage>;
  readonly seen: Seen;
  readonly report: (key: string) => void;
};

/** A class, to avoid allocating closures for each message. */
class InFlightMessage implements AckHandle {
  readonly holds: AckHandle[];
  readonly #tracking: Tracking;
  #shown: DeliveryCount | undefined;

  constructor(tracking: Tracking, hold: AckHandle | undefined) {
    this.#tracking = tracking;
    this.holds = hold === undefined ? [] : [hold];
  }
  /** Registers the item shown to the application, so that redeliveries of any copy update its `deliveries`. */
  trackDeliveries(item: DeliveryCount): void {
    this.#shown = item;
    for (const copy of this.holds) copy.trackDeliveries(item);
  }
  attach(hold: AckHandle): void {
    this.holds.push(hold);
    if (this.#shown !== undefined) hold.trackDeliveries(this.#shown);
  }
  ack(): void {
    if (this.#isOver(true)) for (const copy of this.holds) copy.ack();
  }
  nak(delayMs: number): void {
    if (this.#isOver(false)) for (const copy of this.holds) copy.nak(delayMs);
  }
  /** Stops tracking the message. Returns false if it was already acknowledged or NAKed. */
  #isOver(isHandled: boolean): boolean {
    const { key, expectsCopy, byKey, seen, report } = this.#tracking;
    if (byKey.get(key) !== this) return false;
    byKey.delete(key);
    if (isHandled || (this.holds.length === 0 && !expectsCopy())) seen.add(key);
    if (isHandled && this.holds.length === 0 && expectsCopy()) report(key);
    return true;
  }
}
