/** `ask` reports only confirmed delivery service availability, and a silent service does not block it. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createDeliveryOutageCheck } from "../../../shared/messaging/client/takes/delivery-availability.ts";
import type { LivenessGrade, ResponderState } from "../../../shared/messaging/contract/liveness.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test.each<[ResponderState, boolean, number]>([
  ["bound", false, 1],
  ["unknown", false, 1],
  ["unbound", true, 2],
  ["stale", true, 2],
])(
  "W61.09 %s: waiting is reported as %s, and two concurrent asks send %s probes",
  async (responder, waits, questions) => {
    let asked = 0;
    const ask = createDeliveryOutageCheck(() => {
      asked += 1;
      return Promise.resolve({ responder });
    }, Date.now);
    expect([await ask(), await ask(), asked]).toEqual([waits, waits, questions]);
    await vi.advanceTimersByTimeAsync(5000);
    expect([await ask(), asked]).toEqual([waits, questions + 1]);
  },
);

test("W61.09 silence reports nothing and delays only one ask, by half a second", async () => {
  const ask = createDeliveryOutageCheck(() => new Promise<LivenessGrade>(() => undefined), Date.now);
  const first = ask();
  await vi.advanceTimersByTimeAsync(500);
  expect(await first).toBe(false);
  expect(await ask()).toBe(false);
});
