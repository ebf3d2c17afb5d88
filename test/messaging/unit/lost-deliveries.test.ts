import { expect, test } from "vitest";
import { createLossDetector } from "../../../shared/messaging/client/inbox/lost-deliveries.ts";
import { parseAck } from "../../../shared/core/contract/broker-subjects.ts";

test("a gap revealed by a redelivery is recovered once, at the next new message", () => {
  const naked: unknown[] = [];
  const detector = createLossDetector(8, (subject) => naked.push(parseAck(subject)?.streamSequence));
  const deliver = (streamSeq: number, consumerSeq: number) => {
    const subject = `$JS.ACK.DM_main.inbox.1.${streamSeq}.${consumerSeq}.1700000000000000000.0`;
    detector.onDelivery(subject, parseAck(subject)!);
  };
  deliver(10, 1);
  detector.reconnected();
  deliver(10, 5);
  expect(naked).toEqual([]);
  deliver(14, 6);
  deliver(20, 7);
  expect(naked).toEqual([11, 12, 13]);
});
