import { describe, expect, test } from "vitest";
import { repeat, retry } from "../../../shared/core/async/retry.ts";
import { CotalError, ErrorCode, isUnreachable } from "../../../shared/core/contract/errors.ts";

/** Time passes only in `sleep`, which records each delay. */
function fakeClock() {
  const waits = [];
  const now = () => waits.reduce((sum, ms) => sum + ms, 0);
  const sleep = async (ms) => void waits.push(ms);
  return { waits, now, sleep, jitter: () => 0.5 };
}

const down = (retries) => Promise.reject(new CotalError(ErrorCode.Unavailable, `attempt ${retries + 1}`));
const never = () => false;

describe("retry", () => {
  test.each([
    ["no delay", undefined, []],
    ["a fixed delay", 7, [7, 7, 7]],
    ["backoff", { baseMs: 100, capMs: 300 }, [100, 200, 300]],
    ["backoff with jitter", { baseMs: 100, capMs: 300, jitter: 1 }, [50, 100, 150]],
    ["a computed delay", (retries, error) => retries + error.message.length, [9, 10, 11]],
  ])("with %s, waits only between attempts and throws the last error", async (_, delay, waits) => {
    const clock = fakeClock();
    await expect(retry({ retryIf: isUnreachable, attempts: 4, delay, clock }, down)).rejects.toThrow("attempt 4");
    expect(clock.waits).toEqual(waits);
  });

  test("returns the first result that it accepts, after errors and other results", async () => {
    const policy = { retryIf: isUnreachable, until: (n) => n >= 3 };
    expect(await retry(policy, (retries) => (retries === 1 ? down(retries) : retries))).toBe(3);
  });

  test("does not retry an error unless the policy selects it", async () => {
    await expect(retry({}, down)).rejects.toThrow("attempt 1");
    await expect(retry({ retryIf: (_, retries) => retries < 2 }, down)).rejects.toThrow("attempt 3");
  });

  test("throws what the attempt threw, unless it wraps errors", async () => {
    const thrown = new TypeError("bug");
    const attempt = () => Promise.reject(thrown);
    await expect(retry({ retryIf: () => true, attempts: 2 }, attempt)).rejects.toBe(thrown);
    await expect(retry({ wrapsErrors: true }, attempt)).rejects.toMatchObject({ code: "internal", cause: thrown });
  });

  test.each([
    [0, false, 0],
    [250, false, 3],
    [250, true, 2],
    [200, false, 2],
    [200, true, 1],
  ])(
    "with a timeout of %d ms (strict: %s), returns the result of retry %d",
    async (timeoutMs, isTimeoutStrict, last) => {
      const policy = { until: never, delay: 100, timeoutMs, isTimeoutStrict, clock: fakeClock() };
      expect(await retry(policy, (retries) => retries)).toBe(last);
    },
  );

  test.each([
    ["signal", "attempt 1"],
    ["wakeSignal", "attempt 2"],
  ])("%s ends a real delay, and the outcome is that of %s", async (field, message) => {
    const stop = new AbortController();
    const result = retry({ retryIf: isUnreachable, attempts: 2, delay: 3_600_000, [field]: stop.signal }, down);
    setImmediate(() => stop.abort());
    await expect(result).rejects.toThrow(message);
  });

  test("makes the first attempt even after an abort", async () => {
    expect(await retry({ until: never, signal: AbortSignal.abort() }, (retries) => retries)).toBe(0);
  });
});

describe("repeat", () => {
  const { signal } = new AbortController();

  test("continues after errors and other results until the task is done", async () => {
    const [clock, errors] = [fakeClock(), []];
    const steps = [() => down(0), () => true, () => "done"];
    await repeat({ delay: 5, signal, clock, onError: (error) => errors.push(error.message) }, () => steps.shift()());
    expect([steps, errors, clock.waits]).toEqual([[], ["attempt 1"], [5, 5]]);
  });

  test("without onError, ends with the task's error", async () => {
    await expect(repeat({ delay: 5, signal, clock: fakeClock() }, () => down(0))).rejects.toThrow("attempt 1");
  });

  test("after an abort, neither reports an error nor runs the task again", async () => {
    const [stop, seen] = [new AbortController(), []];
    const policy = { delay: 5, signal: stop.signal, clock: fakeClock(), onError: () => seen.push("error") };
    const task = () => {
      if (seen.push("run") > 1) stop.abort();
      return down(0);
    };
    await repeat(policy, task);
    await repeat(policy, task);
    expect(seen).toEqual(["run", "error", "run"]);
  });
});
