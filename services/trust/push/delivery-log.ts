/**
 * Works out which deliveries were lost, and which consumers still have dead pulls, from what `lost-deliveries.ts` sees.
 *
 * A round ends when everything that was sent before its start has arrived here.
 *
 * Invariants
 * 1. A delivery is lost only if it left the store, and a complete round later has reached no inbox in the front account.
 * 2. Nothing is lost on a consumer from which an unwatched inbox has pulled, because that inbox may have the message.
 * 3. Each delivery is reported once.
 */
import { type AckInfo, parseAck } from "../../../shared/core/contract/broker-subjects.ts";

export type ConsumerId = Pick<AckInfo, "stream" | "consumer">;

export type SeenPull = ConsumerId & {
  readonly isWatched: boolean;
  /** Monotonic milliseconds. */
  readonly expiresAt: number;
};

export const consumerKey = ({ stream, consumer }: ConsumerId): string => `${stream}.${consumer}`;

export class DeliveryLog {
  /** Ack subjects, which are unique to a delivery, with the round in which each left the store. */
  readonly #sent = new Map<string, number>();
  readonly #received = new Set<string>();
  readonly #unwatched = new Set<string>();
  /** When each consumer's unanswered pulls expire, oldest pull first. */
  readonly #livePulls = new Map<string, number[]>();
  #round = 0;
  /** Deliveries that reached no watched inbox, but may have reached another. */
  undecided = 0;

  onSent(ackSubject: string): void {
    this.#sent.set(ackSubject, this.#round);
  }

  onReceived(ackSubject: string, consumer: ConsumerId, now: number): void {
    this.#received.add(ackSubject);
    this.#unexpired(consumerKey(consumer), now).shift();
  }

  onPull({ isWatched, expiresAt, ...consumer }: SeenPull, now: number): void {
    if (!isWatched) this.#unwatched.add(consumerKey(consumer));
    this.#unexpired(consumerKey(consumer), now).push(expiresAt);
  }

  /** Call once the account has changed. Any pull until then may be dead. */
  forgetPulls(): void {
    this.#livePulls.clear();
  }

  /** The number of open pulls of each consumer that are known to be alive. */
  livePulls(now: number): Map<string, number> {
    return new Map([...this.#livePulls.keys()].map((key) => [key, this.#unexpired(key, now).length]));
  }

  /** Returns the ack subjects of the deliveries that are now known to be lost. */
  endRound(): string[] {
    const lost: string[] = [];
    for (const [ackSubject, round] of this.#sent) {
      if (round === this.#round) break;
      this.#sent.delete(ackSubject);
      const ack = parseAck(ackSubject);
      if (this.#received.delete(ackSubject) || ack === undefined) continue;
      if (this.#unwatched.has(consumerKey(ack))) this.undecided += 1;
      else lost.push(ackSubject);
    }
    this.#round += 1;
    return lost;
  }

  #unexpired(key: string, now: number): number[] {
    const pulls = (this.#livePulls.get(key) ?? []).filter((expiresAt) => expiresAt > now);
    this.#livePulls.set(key, pulls);
    return pulls;
  }
}
