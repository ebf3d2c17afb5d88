/** Node runs a timer of more than 24.8 days immediately, and so do the fake timers. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { setLongTimeout, waitAtMost, withTimeout } from "../../../shared/core/async/wait.ts";
import { resolveLimits } from "../../../shared/messaging/client/limits.ts";

const DAY_MS = 86_400_000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("a timeout of 60 days runs on time, unless it is cancelled", () => {
  const ran: string[] = [];
  setLongTimeout(() => ran.push("kept"), 60 * DAY_MS);
  const cancel = setLongTimeout(() => ran.push("cancelled"), 60 * DAY_MS);
  vi.advanceTimersByTime(60 * DAY_MS - 1);
  expect(ran).toEqual([]);
  cancel();
  vi.advanceTimersByTime(1);
  expect(ran).toEqual(["kept"]);
});

test.each([30 * DAY_MS, Infinity])("a limit of %d ms does not expire at once", async (ms) => {
  const work = new Promise((resolve) => setTimeout(resolve, DAY_MS, "done"));
  const results = Promise.all([waitAtMost(work, ms), withTimeout(work, ms, () => new Error("timed out"))]);
  await vi.advanceTimersByTimeAsync(DAY_MS);
  expect(await results).toEqual(["done", "done"]);
  expect(resolveLimits({ probeTimeoutMs: ms }).probeTimeoutMs).toBe(2 ** 31 - 1);
});
