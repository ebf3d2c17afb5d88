/** Reconnect delays with a fake clock and random source. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { createReconnectBackoff, isLocalBroker } from "../../../shared/core/broker/connection/reconnect-delay.ts";

describe("reconnect backoff", () => {
  test("doubles up to the cap, is chosen once per failure and resets after a stable period", () => {
    let clock = 0;
    const pace = createReconnectBackoff({
      baseMs: 100,
      capMs: 1000,
      stableMs: 5000,
      random: () => 0.999_999,
      now: () => clock,
    });
    const waits = Array.from({ length: 6 }, () => {
      pace.failed();
      return pace.waitMs();
    });
    expect(waits).toEqual([200, 400, 800, 1000, 1000, 1000]);
    expect([pace.waitMs(), pace.waitMs()]).toEqual([1000, 1000]);
    pace.up();
    clock += 4999;
    pace.down();
    expect(pace.waitMs()).toBe(1000);
    pace.up();
    clock += 5000;
    pace.down();
    expect(pace.waitMs()).toBe(100);
    expect(pace.failures()).toBe(0);
  });

  test("stays short for a while if a local broker is not listening", () => {
    const backoff = createReconnectBackoff({ random: () => 1 });
    const delays = Array.from({ length: 32 }, () => {
      backoff.missedLocally();
      backoff.failed();
      return backoff.waitMs();
    });
    expect([...new Set(delays)]).toEqual([400, 800, 1600]);
    expect(isLocalBroker(["nats://127.0.0.1:4222", "localhost", "tls://[::1]:1"])).toBe(true);
    expect(isLocalBroker(["localhost", "nats://127.0.0.1.example.com"])).toBe(false);
  });

  test("jitters between half the ceiling and the ceiling", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 0, max: 5000 }),
        fc.double({ min: 0, max: 0.999_999, noNaN: true }),
        (failures, dice) => {
          const pace = createReconnectBackoff({ baseMs: 100, capMs: 10_000, random: () => dice });
          for (let n = 0; n < failures; n += 1) pace.failed();
          const ceiling = Math.min(10_000, 100 * 2 ** Math.min(failures, 16));
          expect(pace.waitMs()).toBeGreaterThanOrEqual(Math.floor(ceiling / 2));
          expect(pace.waitMs()).toBeLessThanOrEqual(ceiling);
        },
      ),
      { numRuns: 100 },
    );
  });
});
