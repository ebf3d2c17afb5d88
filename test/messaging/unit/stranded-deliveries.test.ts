import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { parseAck } from "../../../shared/core/contract/broker-subjects.ts";
import { createStrandedDeliveries } from "../../../shared/messaging/client/inbox/stranded-deliveries.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** The consumer has delivered 11 to 13, and two of them are unacknowledged. The reader holds 12. */
function reader(changes = {}) {
  const naked: unknown[] = [];
  const lookUp = vi.fn<() => Promise<object>>(async () => ({
    config: { num_replicas: 1 },
    cluster: { leader: "n1" },
    ts: "2030-01-01T00:10:00Z",
    delivered: { stream_seq: 13, consumer_seq: 3, last_active: "2030-01-01T00:09:58Z" },
    ack_floor: { stream_seq: 10 },
    num_ack_pending: 2,
    num_waiting: 1,
    ...changes,
  }));
  const stranded = createStrandedDeliveries({
    stream: "DM_main",
    durable: "inbox",
    expiresMs: 2000,
    lookUp,
    openPulls: () => 1,
    ownSequences: () => new Set([12]),
    nak: (subject) => naked.push(parseAck(subject)?.streamSequence),
    now: Date.now,
  });
  const disturb = async (): Promise<unknown[]> => {
    stranded.onDisturbance();
    stranded.onResponse();
    await vi.advanceTimersByTimeAsync(60_000);
    return naked.splice(0);
  };
  const deliver = (...sequences: number[]): void => {
    for (const consumerSequence of sequences) stranded.onDelivery({ consumerSequence });
  };
  return { ...stranded, lookUp, disturb, deliver };
}

test("after a disturbance, what the reader does not hold is NAKed once", async () => {
  expect(await reader().disturb()).toEqual([11, 13]);
});

test.each([
  ["the inbox is replicated", { config: { num_replicas: 0 } }],
  ["another reader has a pull open", { num_waiting: 2 }],
  ["the reader holds everything that is unacknowledged", { num_ack_pending: 1 }],
  ["the last delivery was earlier", { delivered: { stream_seq: 13, last_active: "2030-01-01T00:09:30Z" } }],
])("nothing is NAKed if %s", async (_why, changes) => {
  expect(await reader(changes).disturb()).toEqual([]);
});

test("a gap shows another reader, unless a disturbance explains it", async () => {
  const { deliver, disturb } = reader();
  deliver(1, 3);
  expect(await disturb()).toEqual([11, 13]);
  deliver(4, 6);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await disturb()).toEqual([]);
});

test("the consumer is looked up only once it answers, and again if that fails", async () => {
  const { onDisturbance, lookUp, disturb } = reader();
  onDisturbance();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(lookUp).not.toHaveBeenCalled();
  lookUp.mockRejectedValueOnce(new Error("no leader"));
  expect(await disturb()).toEqual([11, 13]);
});

test("a consumer sequence that goes back is a disturbance", async () => {
  const { deliver, onResponse, lookUp } = reader();
  deliver(7, 1);
  onResponse();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(lookUp).toHaveBeenCalledOnce();
});
