/**
 * Reply subscriptions for responses that span several messages.
 *
 * Use these to read stored messages. The nats.js `requestMany` interprets empty bodies and status lines, and an
 * untrusted publisher can put either in a stored message.
 */
import { type NatsConnection, type Subscription, createInbox } from "@nats-io/transport-node";

/** Subscribes to a new inbox for at most `max` messages. */
export function subscribeToReplies(nc: NatsConnection, max: number): Subscription {
  return nc.subscribe(newInbox(nc), { max });
}

/** A unique subject under the connection's inbox prefix (§10). */
export function newInbox(nc: NatsConnection): string {
  // `options` is not in the public interface, but the nats.js packages read it the same way.
  const options: unknown = Reflect.get(nc, "options");
  const prefix =
    typeof options === "object" && options !== null ? (Reflect.get(options, "inboxPrefix") as unknown) : "";
  return typeof prefix === "string" && prefix !== "" ? createInbox(prefix) : createInbox();
}
