/**
 * Has the broker repeat the deliveries of an inbox with one replica that went to a dead pull.
 *
 * `lost-deliveries.ts` needs a message before the loss and one after it, from the same consumer. Such an inbox is
 * recreated when its broker is lost, and a broker that returns without its disk answers pulls for it for a while. So once
 * a disturbance is over, this looks the consumer up, and NAKs what is unacknowledged but not in this reader's hands.
 *
 * Invariants
 * 1. Nothing is NAKed while another reader has a pull open, once one has received a message between two of ours,
 *    or if the last delivery was before the disturbance.
 * 2. Nothing is NAKed on a replicated inbox, which unlike this kind promises not to repeat messages after a fault.
 * 3. A lookup waits until the consumer answers pulls again, because a lost broker disturbs thousands of inboxes at once.
 */
import type { ConsumerInfo } from "@nats-io/jetstream";
import { setLongTimeout } from "../../../core/async/wait.ts";
import { isCode } from "../../../core/broker/errors.ts";
import { ErrorCode } from "../../../core/contract/errors.ts";
import { ackSubjectOf } from "../../../core/contract/ack-subject.ts";
import type { AckInfo } from "../../../core/contract/broker-subjects.ts";

export type StrandedOptions = {
  readonly stream: string;
  readonly durable: string;
  readonly expiresMs: number;
  readonly lookUp: () => Promise<ConsumerInfo>;
  /** The number of this reader's open pulls. */
  readonly openPulls: () => number;
  /** The stream sequences that this reader holds, or has NAKed with a delay that is not over. */
  readonly ownSequences: () => ReadonlySet<number>;
  readonly nak: (ackSubject: string) => void;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

export type StrandedDeliveries = {
  readonly onDelivery: (info: AckInfo) => void;
  /** Call when the consumer has answered a pull. */
  readonly onResponse: () => void;
  /** Call when a pull may have been left at the broker: after a reconnect, or if it got no proper answer. */
  readonly onDisturbance: () => void;
  readonly stop: () => void;
};

/** Added to a pull's lifetime, because the broker can take a second to expire it, and the reader two to notice. */
const MARGIN_MS = 2500;
/** For deliveries that are on their way while the consumer is looked up. */
const ARRIVAL_MS = 500;
/** Doubling waits between lookups, which end at about the ack wait. */
const RETRIES_MS = [2000, 4000, 8000, 16_000];
/** From each end of the unacknowledged range, most of which belongs to other inboxes. */
const MAX_NAKS = 2048;

export function createStrandedDeliveries(options: StrandedOptions): StrandedDeliveries {
  const { now } = options;
  const pullLifeMs = options.expiresMs + MARGIN_MS;
  let isStopped = false;
  let lastConsumerSeq: number | undefined;
  /** The first gap in the consumer sequence that no disturbance has explained. */
  let gapAt: number | undefined;
  let answeredAt = now();
  /** When the consumer last answered before the disturbance that has yet to be checked. */
  let disturbedSince: number | undefined;
  let isRecovering = false;

  const onDisturbance = (): void => {
    if (gapAt !== undefined && now() - gapAt > pullLifeMs) return;
    gapAt = undefined;
    disturbedSince ??= answeredAt;
  };

  /** Returns false if it should be tried again. */
  const nakStranded = async (since: number): Promise<boolean> => {
    const pullsBefore = options.openPulls();
    const info = await options.lookUp();
    if (info.config.num_replicas !== 1) return true;
    if (info.cluster?.leader === undefined) return false;
    const quietMs = Date.parse(String(info.ts)) - Date.parse(String(info.delivered.last_active));
    if (info.num_ack_pending === 0 || quietMs > now() - since + pullLifeMs) return true;
    if (info.num_waiting > Math.max(pullsBefore, options.openPulls())) return false;
    await wait(ARRIVAL_MS);
    const own = options.ownSequences();
    const unsettled = sequencesBetween(info.ack_floor.stream_seq, info.delivered.stream_seq);
    if (isStopped || unsettled.filter((seq) => own.has(seq)).length >= info.num_ack_pending) return true;
    // The broker ignores a sequence that is not pending on this consumer.
    const delivery = {
      stream: options.stream,
      consumer: options.durable,
      consumerSequence: info.delivered.consumer_seq,
    };
    for (const seq of unsettled) if (!own.has(seq)) options.nak(ackSubjectOf({ ...delivery, streamSequence: seq }));
    return true;
  };

  const recover = async (since: number): Promise<void> => {
    disturbedSince = undefined;
    isRecovering = true;
    for (const delayMs of [pullLifeMs, ...RETRIES_MS]) {
      await wait(delayMs * (1 + Math.random() / 4));
      // If every lookup fails, the ack wait still applies.
      if (isStopped || (await nakStranded(since).catch(isDenied))) break;
    }
    lastConsumerSeq = undefined;
    isRecovering = false;
  };

  return {
    onDisturbance,
    onResponse: () => {
      answeredAt = now();
      if (disturbedSince !== undefined && !isRecovering) void recover(disturbedSince);
    },
    onDelivery: ({ consumerSequence }) => {
      const gap = consumerSequence - (lastConsumerSeq ?? consumerSequence - 1) - 1;
      lastConsumerSeq = consumerSequence;
      // The sequence goes back if another consumer of the same name has answered.
      if (gap < 0) onDisturbance();
      else if (gap > 0 && disturbedSince === undefined && !isRecovering) gapAt ??= now();
    },
    stop: () => void (isStopped = true),
  };
}

/** Does not keep the process alive. */
const wait = (ms: number): Promise<void> => new Promise((resolve) => setLongTimeout(resolve, ms, { ref: false }));

/** A DM reader, and a credential of an early version, may not look a consumer up. */
const isDenied = (error: unknown): boolean => isCode(error, ErrorCode.PermissionDenied);

/** Excludes `floor`. Leaves out the middle of a long range. */
function sequencesBetween(floor: number, last: number): number[] {
  const count = Math.min(last - floor, 2 * MAX_NAKS);
  return Array.from({ length: count }, (_, at) => (at < MAX_NAKS ? floor + 1 + at : last - (count - 1 - at)));
}
