/**
 * Sends takes (§8.1): the core NATS requests with which a holder claims a role request.
 *
 * Invariants
 * 1. Replies arrive on our own subscription under the take's subject, which also receives "no responders".
 * 2. Every take settles: with a reply, a broker error, a timeout or a disconnect.
 */
import { randomUUID } from "node:crypto";
import type { Msg, NatsConnection, Subscription } from "@nats-io/transport-node";
import type { Principal } from "../../../core/contract/principals.ts";
import { spaceSubjects } from "../../../core/contract/subjects.ts";
import { TakeReply, type TakeRequest } from "../../contract/anycast.ts";
import type { DenialWatch } from "../../../core/broker/connection/denials.ts";
import type { TakeCause } from "./take-causes.ts";
import { BrokerStatus, statusOf } from "../../../core/broker/headers.ts";

export type TakeOutcome =
  | { readonly kind: "reply"; readonly reply: TakeReply }
  /** The broker reported no responders. */
  | { readonly kind: "nobody" }
  | { readonly kind: "failed"; readonly cause: TakeCause }
  /** The connection dropped. The outcome is unknown, so the take must be retried. */
  | { readonly kind: "down" };

/** A role request's stream sequence, message id and delivery count, and its queue's creation time (`epoch`). */
export type DeliveryToTake = Pick<TakeRequest, "seq" | "id" | "count" | "epoch">;

export type TakeRail = {
  readonly ask: (take: DeliveryToTake) => Promise<TakeOutcome>;
  /** Call on disconnect to settle pending takes. */
  readonly down: () => void;
  readonly close: () => void;
};

export type TakeRailOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly role: string;
  /** The holder: the actor that sends the takes. */
  readonly me: Principal;
  /** `me` as `owner.actor`. */
  readonly id: string;
  /** The holder's display name. */
  readonly name: string;
  readonly denials: DenialWatch;
  readonly timeoutMs: number;
};

export function createTakeRail(options: TakeRailOptions): TakeRail {
  const { nc, role, me, id, denials, timeoutMs } = options;
  const subjects = spaceSubjects(options.space);
  const subject = subjects.take(role, me);
  const from = { id, name: holderName(options.name) };
  const pending = new Map<string, (outcome: TakeOutcome) => void>();
  let subscription: Subscription | undefined;

  const settleAll = (outcome: TakeOutcome): void => {
    for (const settle of pending.values()) settle(outcome);
  };
  const receive = (error: Error | null, message: Msg): void => {
    if (error !== null) {
      // The broker denied the subscription: the credential has no role, or its file needs renewing.
      subscription = undefined;
      return settleAll({ kind: "failed", cause: "old-credential" });
    }
    pending.get(message.subject)?.(parseOutcome(message));
  };
  const ask = (take: DeliveryToTake): Promise<TakeOutcome> => {
    const reply = subjects.takeReply(role, me, randomUUID());
    return new Promise((resolve) => {
      const settle = (outcome: TakeOutcome): void => {
        clearTimeout(timer);
        unwatch();
        pending.delete(reply);
        resolve(outcome);
      };
      pending.set(reply, settle);
      const unwatch = denials.watch("publish", subject, () => settle({ kind: "failed", cause: "old-credential" }));
      const timer = setTimeout(() => settle({ kind: "failed", cause: "no-answer" }), timeoutMs);
      try {
        subscription ??= nc.subscribe(subjects.takeReplies(role, me), { callback: receive });
        nc.publish(subject, JSON.stringify({ from, ...take }), { reply });
      } catch {
        settle({ kind: "down" });
      }
    });
  };
  return {
    ask,
    down: () => settleAll({ kind: "down" }),
    close: () => {
      settleAll({ kind: "down" });
      if (subscription?.isClosed() === false) subscription.unsubscribe();
      subscription = undefined;
    },
  };
}

function parseOutcome(message: Msg): TakeOutcome {
  const status = statusOf(message);
  if (status === BrokerStatus.NoResponders) return { kind: "nobody" };
  try {
    const reply = status === undefined ? TakeReply.safeParse(message.json()).data : undefined;
    if (reply !== undefined) return { kind: "reply", reply };
  } catch {
    // Invalid JSON is treated as a reply from an incompatible service.
  }
  return { kind: "failed", cause: "old-daemon" };
}

/** Display names may contain slashes, but the name in a take may not. */
function holderName(name: string): string {
  return name.replaceAll(/[/\\]/g, "-");
}
