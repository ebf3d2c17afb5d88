/** A starting daemon adds little load to one that is slow or absent. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { createOpenQueue } from "../../../shared/daemon/open-queue.ts";
import { createRetryPace } from "../../../shared/daemon/retry-pace.ts";

afterEach(() => void vi.useRealTimers());

describe("retries", () => {
  /** The attempts in one minute, if each fails after `failsAfter(deadlineMs)`. Delays are the shortest possible. */
  function attemptsInAMinute(failsAfter: (deadlineMs: number) => number) {
    let now = 0;
    const pace = createRetryPace({ now: () => now, jitter: () => 0 });
    const attempts: { at: number; deadlineMs: number }[] = [];
    while (now < 60_000) {
      attempts.push({ at: now, deadlineMs: pace.deadlineMs() });
      now += failsAfter(pace.deadlineMs());
      const delayMs = pace.delay();
      now += delayMs;
    }
    return attempts;
  }

  test("are quick at first and then rare while nothing answers", () => {
    const attempts = attemptsInAMinute(() => 0);
    expect(attempts.slice(0, 4).map(({ at }) => at)).toEqual([0, 25, 50, 75]);
    expect(attempts.filter(({ at }) => at > 10_000).length).toBeLessThan(30);
    expect(new Set(attempts.map(({ deadlineMs }) => deadlineMs))).toEqual(new Set([5000]));
  });

  test("pause after a timeout, and allow the next request more time", () => {
    expect(attemptsInAMinute((deadlineMs) => deadlineMs)).toEqual([
      { at: 0, deadlineMs: 5000 },
      { at: 7500, deadlineMs: 10_000 },
      { at: 20_000, deadlineMs: 20_000 },
      { at: 42_500, deadlineMs: 20_000 },
    ]);
  });
});

describe("opening spaces", () => {
  function queueSpaces(count: number) {
    vi.useFakeTimers();
    const inTurn = createOpenQueue();
    const started: number[] = [];
    const spaces = Array.from({ length: count }, (_, n) => {
      const [opening, stop] = [Promise.withResolvers<string>(), new AbortController()];
      const result = inTurn(stop.signal, () => (started.push(n), opening.promise)).catch(({ name }) => name);
      return { ...opening, stop, result };
    });
    const startedAfter = (ms: number) => vi.advanceTimersByTimeAsync(ms).then(() => started);
    return { spaces, startedAfter };
  }

  test("four open at once, and the next starts when one has opened or failed", async () => {
    const { spaces, startedAfter } = queueSpaces(7);
    expect(await startedAfter(1)).toEqual([0, 1, 2, 3]);
    spaces[1].resolve("open");
    spaces[2].reject(new RangeError());
    expect(await startedAfter(1)).toEqual([0, 1, 2, 3, 4, 5]);
    expect([await spaces[1].result, await spaces[2].result]).toEqual(["open", "RangeError"]);
  });

  test("spaces that hang do not block the others, and may still open", async () => {
    const { spaces, startedAfter } = queueSpaces(5);
    expect(await startedAfter(4000)).toHaveLength(4);
    expect(await startedAfter(2000)).toHaveLength(5);
    spaces[0].resolve("open");
    expect(await spaces[0].result).toBe("open");
  });

  test("a space that is stopped while it waits is not opened, and takes no place", async () => {
    const { spaces, startedAfter } = queueSpaces(6);
    await startedAfter(1);
    spaces[4].stop.abort();
    expect(await spaces[4].result).toBe("AbortError");
    spaces[0].resolve("open");
    expect(await startedAfter(1)).toEqual([0, 1, 2, 3, 5]);
  });
});
