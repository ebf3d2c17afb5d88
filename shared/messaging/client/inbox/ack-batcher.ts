/**
 * Batches a reader's acks and pulls, and combines an ack and a pull into one `+NXT` message where it can.
 *
 * This saves a system call per item and cuts the broker's time per message from about 35 µs to 30 µs.
 *
 * Invariants
 * 1. The queue is flushed in the first event loop turn that adds nothing to it. It is also flushed when full, so that
 *    the broker does not run out of pulls while we process a large socket read.
 * 2. A pull never waits for an ack to combine with.
 * 3. Acks keep their order.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { AckBody, nextBody } from "../../../core/contract/broker-subjects.ts";

export type PullRequest = {
  readonly subject: string;
  readonly body: string;
};

export type AckBatcher = {
  /** Queues an ack of any type (§8). */
  readonly publish: (subject: string, body: string) => void;
  /** Queues a pull request, whose message the broker delivers to the subject `reply`. */
  readonly pull: (reply: string) => void;
  readonly flush: () => void;
};

/** A third of the default `limits.pulls`, so the broker has other pulls to serve in the meantime. */
const MAX_QUEUED = 16;

const encoder = new TextEncoder();

type QueuedAck = { readonly subject: string; readonly body: string };

export function createAckBatcher(
  nc: Pick<NatsConnection, "publish" | "flush">,
  pulls: PullRequest,
  isUp = (): boolean => true,
): AckBatcher {
  const [pullPayload, ackAndPullPayload] = [encoder.encode(pulls.body), encoder.encode(nextBody(pulls.body))];
  let acks: QueuedAck[] = [];
  let pullReplies: string[] = [];
  let isScheduled = false;
  const send = (): void => {
    const [queuedAcks, queuedPulls] = [acks, pullReplies];
    acks = [];
    pullReplies = [];
    let combined = 0;
    for (const { subject, body } of queuedAcks) {
      const reply = body === AckBody.Ack ? queuedPulls[combined] : undefined;
      if (reply === undefined) {
        nc.publish(subject, body);
        continue;
      }
      combined += 1;
      nc.publish(subject, ackAndPullPayload, { reply });
    }
    for (const reply of queuedPulls.slice(combined)) nc.publish(pulls.subject, pullPayload, { reply });
  };
  const flush = (): void => {
    // nats.js discards what is published while it is disconnected. Acks wait for the reconnect; pulls are reissued.
    if (!isUp()) {
      pullReplies = [];
      return;
    }
    try {
      send();
    } catch {
      // The connection is closed. Unacknowledged messages will be redelivered.
    }
  };
  /** Waits another turn if the queue is still growing. */
  const flushWhenIdle = (before: number): void => {
    const size = acks.length + pullReplies.length;
    if (size > before && size < MAX_QUEUED) return void setImmediate(flushWhenIdle, size);
    isScheduled = false;
    flush();
  };
  const schedule = (): void => {
    if (isScheduled) return;
    isScheduled = true;
    setImmediate(flushWhenIdle, 0);
  };
  return {
    flush,
    publish: (subject, body) => {
      if (acks.push({ subject, body }) < MAX_QUEUED) return schedule();
      flush();
      // Forces the write, which nats.js would delay until it has processed the current chunk.
      nc.flush().catch(() => undefined);
    },
    pull: (reply) => {
      pullReplies.push(reply);
      schedule();
    },
  };
}
