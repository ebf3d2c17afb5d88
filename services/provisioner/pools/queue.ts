/** A pool's consumer on the work queue stream. An item stays unacknowledged until it has a result. */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { consumerInfo } from "../../../shared/core/broker/consumers/durable-state.ts";
import { newInbox, receiveReplies } from "../../../shared/core/broker/connection/inbox.ts";
import type { ConsumerSpec } from "../../../shared/core/broker/consumers/durables.ts";
import { ApiCode, apiNumber } from "../../../shared/core/broker/errors.ts";
import { consumerDrift, ensureConsumer } from "../../../shared/core/broker/streams/ensure.ts";
import { jsApi, AckBody, parseAck } from "../../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { TakeArgs } from "../../../shared/pools/contract/commands.ts";
import { MAX_ITEM_BYTES } from "../../../shared/pools/rows.ts";
import { differs } from "../finding.ts";
import { Header } from "../../../shared/core/contract/headers.ts";

/** Fits the largest item with its subject and headers, and keeps a reply within the broker's `max_payload`. */
const MAX_PULL_BYTES = MAX_ITEM_BYTES + 4096;
/** Extra time for the broker to report the end of a pull. */
const GRACE_MS = 1000;
/** See `createAcknowledger`. */
const ACK_DELAY = { aboveBacklog: 1000, ms: 100 };

/** Counts the unfinished items. Throws if the consumer's settings were changed, because the count may then be wrong. */
export async function readDepth(nc: NatsConnection, spec: ConsumerSpec): Promise<number> {
  const inspect = () => consumerInfo(nc, spec.stream, spec.name);
  const info = await inspect().catch((thrown: unknown) => {
    if (apiNumber(thrown) !== ApiCode.ConsumerNotFound) throw thrown;
    return ensureConsumer(nc, spec).then(inspect);
  });
  const [drift] = consumerDrift(spec, info.config);
  if (drift === undefined) return info.num_pending + info.num_ack_pending;
  throw notExecuted(ErrorCode.FailedPrecondition, differs(`the consumer ${spec.name}`, drift), "run cotal doctor");
}

/** Waits for the first item, and returns it together with any others that are ready. */
export async function pullItems(nc: NatsConnection, spec: ConsumerSpec, { max, waitMs }: TakeArgs): Promise<Msg[]> {
  const reply = newInbox(nc);
  const messages: Msg[] = [];
  const body = JSON.stringify({ batch: max, max_bytes: MAX_PULL_BYTES, no_wait: true, expires: waitMs * 1e6 });
  const pull = { subject: jsApi.next(spec.stream, spec.name), body, reply, timeoutMs: waitMs + GRACE_MS, ref: false };
  let expected = max;
  await receiveReplies(nc, pull, (message) => {
    // A pulled message keeps its stored subject. Anything else is a status, which ends the pull. A cluster sends messages
    // only after it has replicated their delivery, so the status can come first, and says how many will not follow.
    if (message.subject !== reply) messages.push(message);
    else expected = max - Number(message.headers?.get(Header.PendingMessages) || max);
    return messages.length >= expected;
  });
  return messages;
}

/**
 * Returns the function that acknowledges a delivery. With a large backlog, it delays each pool's latest ack until the
 * next ack or for `ACK_DELAY.ms`, which keeps that message in the work queue stream.
 *
 * Otherwise the next pull could start at the stream's first message. The broker then scans all subjects that match the
 * consumer, which is slow because each item has its own subject.
 */
export function createAcknowledger(nc: NatsConnection): (ackSubject: string) => void {
  const held = new Map<string, { readonly ackSubject: string; readonly timer: NodeJS.Timeout }>();
  const release = (consumer: string): void => {
    const last = held.get(consumer);
    held.delete(consumer);
    if (last !== undefined && !nc.isClosed() && !nc.isDraining()) nc.publish(last.ackSubject, AckBody.Ack);
  };
  return (ackSubject) => {
    const { consumer = "", pending = 0 } = parseAck(ackSubject) ?? {};
    if (pending <= ACK_DELAY.aboveBacklog) return nc.publish(ackSubject, AckBody.Ack);
    const timer = held.get(consumer)?.timer.refresh() ?? setTimeout(release, ACK_DELAY.ms, consumer).unref();
    release(consumer);
    held.set(consumer, { ackSubject, timer });
  };
}
