/**
 * Pulls the decisions on an endpoint's submissions, on one connection. Pulls cross from the front account to the store
 * account, which allows only one reply per request, so a backlog is fetched with several pulls at once.
 *
 * Invariant: a pull outlives its connection, and work sent to a dead pull waits for redelivery. Pulls therefore expire
 * quickly, and `stop` waits for them.
 */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { pause, waitAtMost } from "../../core/async/wait.ts";
import { newInbox } from "../../core/broker/connection/inbox.ts";
import { BrokerStatus, statusOf } from "../../core/broker/headers.ts";
import { parseAck } from "../../core/contract/broker-subjects.ts";

export type PullOptions = {
  readonly nc: NatsConnection;
  readonly subject: string;
  /** How many more messages the receiver can take. Call `fill` when this grows. */
  readonly capacity: () => number;
  readonly onMessage: (message: Msg) => void;
  /** Called when a pull fails, so that the caller can have a missing consumer created again. */
  readonly onFailure: () => void;
};

export type Puller = { readonly fill: () => void; readonly stop: () => Promise<void> };

const EXPIRES_MS = 1000;
const TIMEOUT_MS = 2 * EXPIRES_MS;
const RETRY_MS = 250;
const MAX_PULLS = 32;
const PULL = Buffer.from(JSON.stringify({ batch: 1, expires: EXPIRES_MS * 1e6 }));

export function startPulling({ nc, subject, capacity, onMessage, onFailure }: PullOptions): Puller {
  const inbox = newInbox(nc);
  const idle = Promise.withResolvers<void>();
  // `outstanding` counts unanswered pulls. `backlog` is how many messages were still waiting at the last delivery.
  let [outstanding, backlog] = [0, 0];
  let isStopped = false;

  const fill = (): void => {
    if (isStopped || nc.isClosed() || nc.isDraining()) return outstanding === 0 ? idle.resolve() : undefined;
    const wanted = Math.min(capacity(), MAX_PULLS, backlog + 1);
    for (; outstanding < wanted; outstanding += 1) {
      nc.publish(subject, PULL, { reply: inbox });
      watchdog.refresh();
    }
  };

  // Pulls get no answer if the broker restarts or the consumer is gone.
  const watchdog = setInterval(() => {
    if (outstanding > 0) onFailure();
    [outstanding, backlog] = [0, 0];
    fill();
  }, TIMEOUT_MS).unref();

  const receive = (message: Msg): void => {
    outstanding = Math.max(0, outstanding - 1);
    backlog = parseAck(message.reply)?.pending ?? 0;
    // A pulled message keeps its stored subject. Anything else is a status.
    if (message.subject !== inbox) onMessage(message);
    else if (statusOf(message) !== BrokerStatus.PullExpired) {
      onFailure();
      return void pause(RETRY_MS, undefined).then(fill);
    }
    fill();
  };
  const subscription = nc.subscribe(inbox, {
    callback: (error, message) => (error === null ? receive(message) : undefined),
  });
  fill();
  return {
    fill,
    stop: async () => {
      isStopped = true;
      clearInterval(watchdog);
      if (outstanding > 0 && !nc.isClosed()) await waitAtMost(idle.promise, EXPIRES_MS + RETRY_MS);
      subscription.unsubscribe();
    },
  };
}
