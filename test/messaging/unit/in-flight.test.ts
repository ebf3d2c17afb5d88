/** A message that arrives by several paths is delivered once, and its durable copy is settled with it (§4). */
import { describe, expect, test } from "vitest";
import { createInFlightMessages } from "../../../shared/messaging/client/inbox/in-flight.ts";
import type { Hold } from "../../../shared/messaging/client/inbox/unacknowledged.ts";
import { createSeen } from "../../../shared/messaging/client/inbox/seen.ts";

function hold(deliveries = 1) {
  const said: string[] = [];
  const made: Hold = {
    seq: 1,
    trackDeliveries: (shown) => {
      shown.deliveries = Math.max(shown.deliveries, deliveries);
    },
    ack: () => void said.push("ack"),
    nak: (delayMs) => void said.push(`nak ${delayMs}`),
    settled: () => said.length > 0,
    latestDelivery: () => ({ seq: 1, count: deliveries, epoch: undefined }),
    isAlive: () => true,
    renew: () => undefined,
    startRenewing: () => undefined,
    forget: () => undefined,
  };
  return { made, said };
}
const owed = (): boolean => true;
const notOwed = (): boolean => false;

describe("W4.09 in-flight messages", () => {
  test("an in-flight or handled message is not delivered again", () => {
    const hands = createInFlightMessages(createSeen());
    const first = hands.track("a", owed);
    expect(hands.track("a", owed)).toBeUndefined();
    first?.ack();
    expect(hands.track("a", owed)).toBeUndefined();
    expect(hands.track("b", owed)).toBeDefined();
  });

  test("a durable copy that comes meanwhile is acknowledged with it, and not before", () => {
    const hands = createInFlightMessages(createSeen());
    const item = hands.track("a", owed);
    const shown = { deliveries: 1 };
    item?.trackDeliveries(shown);
    const copy = hold(3);
    expect(hands.attach("a", copy.made)).toBe(true);
    expect(copy.said).toEqual([]);
    expect(shown.deliveries).toBe(3);
    item?.ack();
    item?.nak(5);
    expect(copy.said).toEqual(["ack"]);
    expect(hands.attach("a", hold().made)).toBe(false);
  });

  test("a released message is redelivered only if it has a durable copy", () => {
    const seen = createSeen();
    const hands = createInFlightMessages(seen);
    hands.track("owed", owed)?.nak(0);
    expect(hands.track("owed", owed)).toBeDefined();
    hands.track("live", notOwed)?.nak(0);
    expect(hands.track("live", notOwed)).toBeUndefined();
    const copy = hold();
    hands.track("held", notOwed, copy.made)?.nak(7);
    expect(copy.said).toEqual(["nak 7"]);
    expect(hands.track("held", notOwed)).toBeDefined();
  });
});
