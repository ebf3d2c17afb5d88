/** Which logins the callout decides when it is overloaded. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { LoginQueue } from "../../../services/auth/edge/login-queue.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

async function fullQueue(capacity = 512) {
  const queue = new LoginQueue({ capacity, answerMs: 1500 });
  const slots = await Promise.all(Array.from({ length: 64 }, () => queue.enter()));
  const results = {};
  const enter = (name: string) => void queue.enter().then((slot) => (results[name] = slot?.waitedMs ?? "refused"));
  return { slots, results, enter };
}

test("the newest waiting login is next, and one that has waited for half its time is refused", async () => {
  const { slots, results, enter } = await fullQueue();
  enter("old");
  await vi.advanceTimersByTimeAsync(500);
  enter("middle");
  enter("new");
  await vi.advanceTimersByTimeAsync(100);
  expect(results).toEqual({});
  slots[0].leave();
  await vi.advanceTimersByTimeAsync(200);
  expect(results).toEqual({ new: 100 });
  slots[1].leave();
  await vi.advanceTimersByTimeAsync(0);
  expect(results).toEqual({ new: 100, middle: 300, old: "refused" });
});

test("logins that hang give up their slots, but count towards the capacity until they end", async () => {
  const { slots, results, enter } = await fullQueue(65);
  await vi.advanceTimersByTimeAsync(1500);
  enter("within");
  enter("beyond");
  slots[0].leave();
  enter("afterwards");
  await vi.advanceTimersByTimeAsync(0);
  expect(results).toEqual({ within: 0, beyond: "refused", afterwards: 0 });
});

test("in a burst that takes longer than the broker waits, every admitted login is answered in time", async () => {
  const queue = new LoginQueue({ capacity: 512, answerMs: 1500 });
  let processor = Promise.resolve();
  const useProcessor = () => (processor = processor.then(() => new Promise((done) => setTimeout(done, 10))));
  const startedAt = performance.now();
  const answeredAfter: number[] = [];
  const logins = Array.from({ length: 500 }, async () => {
    const slot = await queue.enter();
    if (slot === undefined) return;
    await useProcessor();
    answeredAfter.push(performance.now() - startedAt);
    slot.leave();
  });
  await vi.advanceTimersByTimeAsync(5000);
  await Promise.all(logins);
  expect(answeredAfter.length).toBeGreaterThan(100);
  expect(Math.max(...answeredAfter)).toBeLessThan(1500);
});
