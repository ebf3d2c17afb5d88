/**
 * Requests redelivery of messages that the broker sent to a connection that had already dropped.
 *
 * The loss shows as a gap in the consumer sequence at the first delivery after a reconnect. The lost messages lie
 * between the stream sequences on either side of the gap. All of those are NAKed; the broker ignores the ones that are
 * not pending on this consumer. Anything not recovered here is redelivered after the ack wait.
 *
 * A gap at any other time means that another reader shares the durable. Recovery is then turned off, because it would
 * take messages away from that reader.
 */
import { ackSubjectAt } from "../../../core/contract/ack-subject.ts";
import type { AckInfo } from "../../../core/contract/broker-subjects.ts";

/** Maximum NAKs per reconnect. */
const MAX_NAKS = 4096;

export type LossDetector = {
  readonly onDelivery: (ackSubject: string, info: AckInfo) => void;
  readonly reconnected: () => void;
};

/** `maxLost` is the maximum number of outstanding pulls. A larger gap is the work of another reader. */
export function createLossDetector(maxLost: number, nak: (ackSubject: string) => void): LossDetector {
  let lastConsumerSeq: number | undefined;
  let highestStreamSeq = 0;
  let justReconnected = false;
  let isShared = false;
  let hasGap = false;
  return {
    reconnected: () => {
      justReconnected = true;
    },
    onDelivery: (ackSubject, { consumerSequence, streamSequence }) => {
      const gap = lastConsumerSeq === undefined ? 0 : consumerSequence - lastConsumerSeq - 1;
      isShared ||= gap > (justReconnected ? maxLost : 0);
      hasGap ||= gap > 0;
      // Wait for a new message: a redelivery has an old stream sequence, so it cannot mark the end of the lost range.
      if (hasGap && !isShared && streamSequence > highestStreamSeq) {
        hasGap = false;
        const first = Math.max(highestStreamSeq + 1, streamSequence - MAX_NAKS);
        for (let seq = first; seq < streamSequence; seq += 1) nak(ackSubjectAt(ackSubject, seq));
      }
      justReconnected = false;
      lastConsumerSeq = consumerSequence;
      highestStreamSeq = Math.max(highestStreamSeq, streamSequence);
    },
  };
}
