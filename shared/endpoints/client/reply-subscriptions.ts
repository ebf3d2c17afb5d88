/**
 * Subscribes to the reply subjects of calls, and keeps the subscription of an answered call for the next one.
 *
 * A reply subject has wildcards for the responder. When such a subscription ends, the broker compares it with every open
 * pull of the space, which takes 9 ms with 20,000 pulls. §13.2 allows a nonce to be used again once its call has resolved.
 *
 * Invariants
 * 1. A nonce has at most one outstanding call.
 * 2. It is used again only after its call got a valid reply, and only for the same recipients. So no late reply or
 *    "no responders" status is due, and only a process that could receive the new request knows the nonce.
 * 3. Idle subscriptions never raise the total above `MAX_KEPT`, because a connection may have only so many.
 */
import type { Subscription } from "@nats-io/transport-node";
import { type CallAddress, Route } from "../contract/wire/grammar.ts";
import { createUnsubscribeBatcher } from "./unsubscribe-batcher.ts";

const MAX_KEPT = 32;

export type ReplySubscription = {
  readonly nonce: string;
  readonly recipients: string;
  readonly subscription: Subscription;
};

/** Names the processes that can receive a request to this address. */
export const recipientsOf = (address: CallAddress): string =>
  address.route === Route.Inst ? `${address.endpoint} ${address.instanceId}` : address.endpoint;

export class ReplySubscriptions {
  readonly #unsubscribes = createUnsubscribeBatcher();
  readonly #maxKept: number;
  /** Oldest first. */
  readonly #idle: ReplySubscription[] = [];
  #activeCount = 0;

  /** With a `limit` of 0, no nonce is used again. */
  constructor(limit: number) {
    this.#maxKept = Math.min(MAX_KEPT, limit);
  }

  /** Returns the subscription that `reuse` would take for these recipients, if there is one. */
  findIdle(recipients: string): ReplySubscription | undefined {
    return this.#idle.findLast((idle) => idle.recipients === recipients && !idle.subscription.isClosed());
  }

  reuse(reply: ReplySubscription): ReplySubscription {
    this.#idle.splice(this.#idle.lastIndexOf(reply), 1);
    this.#activeCount += 1;
    return reply;
  }

  /** Registers a new subscription, and ends the oldest idle one if there is no room for both. */
  add(reply: ReplySubscription): ReplySubscription {
    this.#activeCount += 1;
    const oldest = this.#activeCount + this.#idle.length > this.#maxKept ? this.#idle.shift() : undefined;
    if (oldest !== undefined) this.#unsubscribes.add(oldest.subscription);
    return reply;
  }

  /** Call when its call has ended. */
  release(reply: ReplySubscription, { wasAnswered }: { readonly wasAnswered: boolean }): void {
    this.#activeCount -= 1;
    if (wasAnswered && this.#activeCount + this.#idle.length < this.#maxKept) this.#idle.push(reply);
    else this.#unsubscribes.add(reply.subscription);
  }

  /** Writes the waiting unsubscribes. Call just after a request, so that they share its packet. */
  flush(): void {
    this.#unsubscribes.flush();
  }
}
