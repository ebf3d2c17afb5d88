/**
 * Reply subscriptions for responses that span several messages.
 *
 * Use these to read stored messages. The nats.js `requestMany` interprets empty bodies and status lines, and an
 * untrusted publisher can put either in a stored message.
 */
import { type Msg, type NatsConnection, type Subscription, createInbox } from "@nats-io/transport-node";
import { type DenialWatch } from "./denials.ts";
import { inboxPrefixOf } from "./nats-adapter/protocol.ts";

/** Subscribes to a new inbox for at most `max` messages. */
export function subscribeToReplies(nc: NatsConnection, max: number): Subscription {
  return nc.subscribe(newInbox(nc), { max });
}

export type OwnReplyRequest = {
  readonly subject: string;
  readonly body?: string;
  /** A subject that only this request uses. */
  readonly reply: string;
  readonly timeoutMs: number;
  /** Whether the timeout keeps the process alive; default true. */
  readonly ref?: boolean;
  /** Ends the wait at once if the publish is denied. */
  readonly denials?: DenialWatch;
};

/**
 * Sends a request and passes on each reply, until `onReply` returns true, the subscription is denied or the time is up.
 * Rejects only if the request cannot be sent.
 */
export function receiveReplies(
  nc: NatsConnection,
  request: OwnReplyRequest,
  onReply: (message: Msg) => boolean,
): Promise<void> {
  const { subject, body, reply, timeoutMs, ref = true, denials } = request;
  return new Promise((resolve, reject) => {
    const finish = (): void => {
      clearTimeout(timer);
      unwatch?.();
      subscription.unsubscribe();
      resolve();
    };
    const subscription = nc.subscribe(reply, {
      callback: (error, message) => {
        if (error !== null || onReply(message)) finish();
      },
    });
    const unwatch = denials?.watch("publish", subject, finish);
    const timer = setTimeout(finish, timeoutMs);
    if (!ref) timer.unref();
    try {
      nc.publish(subject, body, { reply });
    } catch (thrown) {
      reject(thrown);
      finish();
    }
  });
}

/** A unique subject under the connection's inbox prefix (§10). */
export function newInbox(nc: NatsConnection): string {
  return createInbox(inboxPrefixOf(nc));
}
