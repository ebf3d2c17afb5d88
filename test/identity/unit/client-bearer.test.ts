/** Bearer token renewal on a fake clock. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { type BearerSource, createBearerSource } from "../../../shared/identity/client/bearer-source.ts";
import { type ExchangedBearer, exchangeResponseError } from "../../../shared/identity/client/exchange.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { failure, refusal } from "../../support/refusal.ts";
import { type VirtualClock, virtualClock } from "../support/virtual-clock.ts";

const UID = "a".repeat(26);
const OWNER = `u_${"b".repeat(26)}`;

const living = (lifeMs: number, uid = UID): ExchangedBearer => ({
  bearer: "h.b.s",
  sentinel: "h.s.s",
  expiresAt: 1,
  owner: OWNER,
  actor: "alice",
  lifecycleUid: uid,
  lifeMs,
});

const away = new CotalError(ErrorCode.Unavailable, "away");
const revoked = new CotalError(ErrorCode.PermissionDenied, "the actor is revoked");
const limited = (seconds: number): CotalError =>
  exchangeResponseError(429, null, { code: "RATE_LIMITED", retryAfterSeconds: seconds, limit: "actor", error: "" }, []);

type Answer = ExchangedBearer | CotalError | "never";

type Setup = {
  readonly clock: VirtualClock;
  readonly source: BearerSource;
  /** Request times in milliseconds from the start. */
  readonly asked: number[];
  readonly most: () => number;
  answer: (at: number) => Answer;
};

function setUp(answer: (at: number) => Answer, random: () => number = () => 0.5): Setup {
  const clock = virtualClock();
  const asked: number[] = [];
  let [flying, most] = [0, 0];
  const setup: Setup = {
    clock,
    asked,
    answer,
    most: () => most,
    source: createBearerSource({
      clock,
      random,
      fetch: (signal) => {
        asked.push(clock.now());
        flying += 1;
        most = Math.max(most, flying);
        const given = setup.answer(clock.now());
        const land = (): void => {
          flying -= 1;
        };
        if (given === "never") {
          signal.addEventListener("abort", land);
          return new Promise(() => undefined);
        }
        land();
        return given instanceof CotalError ? Promise.reject(given) : Promise.resolve(given);
      },
    }),
  };
  return setup;
}

/** Fetches the first bearer. */
async function expectReady({ source, clock }: Setup): Promise<void> {
  const ready = source.ready();
  await clock.to(clock.now());
  await ready;
  expect(source.isReady()).toBe(true);
}

const lives = fc.integer({ min: 20_000, max: 600_000 });
/** A random source that cycles through the list. */
const draws = fc.array(fc.double({ min: 0, max: 0.999, noNaN: true }), { minLength: 1, maxLength: 20 });
const drawing = (values: readonly number[]): (() => number) => {
  let at = 0;
  return () => values[(at += 1) % values.length] ?? 0;
};

describe("renewal", () => {
  test.each([
    ["refuses at once", (): Answer => away],
    ["rejects permanently", (): Answer => revoked],
    ["never answers", (): Answer => "never"],
  ])("for lifetimes from 20 s to 10 min, an exchange that %s is tried at least twice before expiry", async (_, bad) => {
    await fc.assert(
      fc.asyncProperty(lives, draws, async (life, values) => {
        const setup = setUp(() => living(life), drawing(values));
        await expectReady(setup);
        setup.answer = bad;
        await setup.clock.to(life);
        const inWindow = setup.asked.filter((at) => at >= life * 0.6 && at < life);
        expect(inWindow.length).toBeGreaterThanOrEqual(2);
        // Delays grow and are at least a second.
        expect(inWindow.length).toBeLessThanOrEqual(20);
        expect(setup.asked.slice(1).filter((at) => at < life)).toEqual(inWindow);
        expect(setup.most()).toBe(1);
        setup.source.close();
      }),
      { numRuns: 60 },
    );
  });

  test("happens at 60 to 75 % of the lifetime, with no gap between tokens", async () => {
    await fc.assert(
      fc.asyncProperty(lives, draws, async (life, values) => {
        const setup = setUp(() => living(life), drawing(values));
        await expectReady(setup);
        for (let step = 1; step <= 40; step += 1) {
          await setup.clock.to((step * life) / 10);
          expect(setup.source.isReady()).toBe(true);
        }
        const gaps = setup.asked.slice(1).map((at, n) => (at - (setup.asked[n] ?? 0)) / life);
        expect(gaps.length).toBeGreaterThanOrEqual(4);
        expect(gaps.every((gap) => gap >= 0.599 && gap <= 0.751)).toBe(true);
        setup.source.close();
      }),
      { numRuns: 40 },
    );
  });

  test("after sleeping past expiry, renews immediately and withholds the expired token", async () => {
    const setup = setUp(() => living(600_000));
    await expectReady(setup);
    setup.clock.sleep(3_600_000);
    expect(setup.source.isReady()).toBe(false);
    await setup.clock.to(setup.clock.now());
    expect(setup.asked).toHaveLength(2);
    expect(setup.source.isReady()).toBe(true);
  });

  test("renews within seconds of waking even when idle", async () => {
    const setup = setUp(() => living(600_000));
    await expectReady(setup);
    setup.clock.sleep(3_600_000);
    await setup.clock.to(16_000);
    expect(setup.asked).toHaveLength(2);
  });

  test("reports a rejected renewal, keeps the token and recovers when the grant returns", async () => {
    const setup = setUp((at) => (at > 60_000 && at < 90_000 ? revoked : living(100_000)));
    const told: boolean[] = [];
    setup.source.watch(({ isFinal }) => told.push(isFinal));
    await expectReady(setup);
    await setup.clock.to(100_000);
    expect(told.length).toBeGreaterThan(0);
    expect(told).not.toContain(true);
    expect(setup.source.isReady()).toBe(true);
  });
});

describe("expiry", () => {
  test("never presents an expired token, even if the clock is set back", async () => {
    const setup = setUp((at) => (at === 0 ? living(20_000) : away));
    await expectReady(setup);
    await setup.clock.to(19_999);
    expect(setup.source.current().bearer).toBe("h.b.s");
    setup.clock.sleep(-3_600_000);
    await setup.clock.to(20_000);
    expect(setup.source.isReady()).toBe(false);
    expect(refusal(() => setup.source.current()).code).toBe(ErrorCode.Unavailable);
  });

  test("a revoked actor reaches a terminal state at expiry and stops renewing", async () => {
    const setup = setUp((at) => (at === 0 ? living(60_000) : revoked));
    const told: CotalError[] = [];
    setup.source.watch(({ isFinal, error }) => {
      if (isFinal) told.push(error);
    });
    await expectReady(setup);
    await setup.clock.to(120_000);
    expect(told).toEqual([revoked]);
    expect(setup.source.ended()).toBe(revoked);
    const before = setup.asked.length;
    await setup.clock.to(7_200_000);
    expect(setup.asked).toHaveLength(before);
    expect(setup.clock.timers()).toBe(0);
    await expect(setup.source.ready()).rejects.toBe(revoked);
  });

  test("retries with backoff when a token arrives already expired", async () => {
    const setup = setUp(() => living(0));
    void setup.source.ready().catch(() => undefined);
    await setup.clock.to(600_000);
    expect(setup.source.isReady()).toBe(false);
    expect(setup.asked.length).toBeLessThanOrEqual(40);
    setup.source.close();
  });

  test("a one-second token is renewed at most every few seconds", async () => {
    const setup = setUp(() => living(1000));
    await expectReady(setup);
    for (let at = 0; at < 60_000; at += 100) {
      await setup.clock.to(at);
      setup.source.isReady();
    }
    expect(setup.asked.length).toBeLessThanOrEqual(13);
  });

  test("a hundred sessions back off with jitter during a ten-minute outage", async () => {
    const out = { from: 30_000, to: 630_000 };
    const callers = Array.from({ length: 100 }, (_, n) =>
      setUp(
        (at) => (at >= out.from && at < out.to ? away : living(60_000)),
        drawing([n / 100, ((n * 37) % 100) / 100]),
      ),
    );
    for (const setup of callers) {
      await expectReady(setup);
      await setup.clock.to(700_000);
    }
    const minutes = Array.from({ length: 10 }, (_, n) => out.from + n * 60_000);
    const perMinute = callers.map(({ asked }) =>
      minutes.map((m) => asked.filter((at) => at >= m && at < m + 60_000).length),
    );
    // Retries speed up near expiry, then stay at the cap of 4 per minute.
    expect(Math.max(...perMinute.flatMap((counts) => counts.slice(2)))).toBeLessThanOrEqual(4);
    expect(Math.max(...perMinute.flat())).toBeLessThanOrEqual(8);
    // Every session recovers within twice the maximum delay.
    expect(callers.every(({ asked }) => asked.some((at) => at >= out.to && at <= out.to + 60_000))).toBe(true);
    expect(callers.every(({ source }) => source.isReady())).toBe(true);
    const back = callers.map(({ asked }) => asked.find((at) => at >= out.to) ?? 0);
    expect(new Set(back.map((at) => Math.floor(at / 1000))).size).toBeGreaterThan(10);
    for (const { source } of callers) source.close();
  });
});

describe("after the broker rejects a token", () => {
  test("fetches a new token before reconnecting", async () => {
    const setup = setUp(() => living(600_000));
    await expectReady(setup);
    setup.source.refused();
    expect(setup.source.isReady()).toBe(false);
    expect(refusal(() => setup.source.current()).code).toBe(ErrorCode.Unavailable);
    await setup.clock.to(setup.clock.now());
    expect(setup.asked).toHaveLength(2);
    expect(setup.source.isReady()).toBe(true);
  });

  test("a rejection by the exchange is terminal even before the old token expires", async () => {
    const setup = setUp((at) => (at < 1000 ? living(600_000) : revoked));
    await expectReady(setup);
    await setup.clock.to(2000);
    setup.source.refused();
    await setup.clock.to(2000);
    expect(setup.source.ended()).toBe(revoked);
  });

  test("backs off if the broker keeps rejecting new tokens", async () => {
    const setup = setUp(() => living(600_000));
    await expectReady(setup);
    for (let at = 0; at < 600_000; at += 100) {
      await setup.clock.to(at);
      if (setup.source.isReady()) setup.source.refused();
    }
    const gaps = setup.asked.slice(1).map((at, n) => at - (setup.asked[n] ?? 0));
    expect(setup.asked.length).toBeLessThanOrEqual(35);
    expect(Math.max(...gaps.slice(-5))).toBeLessThanOrEqual(31_000);
    expect(Math.min(...gaps.slice(-5))).toBeGreaterThanOrEqual(15_000);
  });

  test("polls a local exchange quickly while it restarts, and backs off if it stays down", async () => {
    const setup = setUp((at) => (at < 1000 ? living(600_000) : away));
    await expectReady(setup);
    await setup.clock.to(2000);
    setup.source.refused({ retryQuickly: true });
    await setup.clock.to(100_000);
    const gaps = setup.asked.slice(2).map((at, n) => at - (setup.asked[n + 1] ?? 0));
    expect(Math.max(...gaps.slice(0, 30))).toBeLessThanOrEqual(400);
    expect(gaps.slice(30, 33)).toEqual([750, 1500, 3000]);
  });

  test("a stable connection resets the backoff", async () => {
    const setup = setUp(() => living(600_000));
    await expectReady(setup);
    for (const at of [0, 1000, 3000]) {
      await setup.clock.to(at);
      setup.source.refused();
    }
    await setup.clock.to(20_000);
    setup.source.accepted();
    await setup.clock.to(60_000);
    setup.source.refused();
    await setup.clock.to(60_000);
    expect(setup.asked.at(-1)).toBe(60_000);
  });

  test("presents no token while the exchange is unreachable", async () => {
    const setup = setUp((at) => (at < 1000 || at > 100_000 ? living(600_000) : away));
    await expectReady(setup);
    await setup.clock.to(2000);
    setup.source.refused();
    await setup.clock.to(90_000);
    expect(setup.source.isReady()).toBe(false);
    await setup.clock.to(140_000);
    expect(setup.source.isReady()).toBe(true);
  });
});

describe("W10.24: a 429", () => {
  test("pauses requests and connects for the retry delay", async () => {
    const setup = setUp((at) => (at < 1000 ? living(60_000) : at < 45_000 ? limited(17) : living(60_000)));
    await expectReady(setup);
    await setup.clock.to(41_000);
    const hit = setup.asked.at(-1) ?? 0;
    expect(setup.asked).toHaveLength(2);
    expect(setup.source.isReady()).toBe(false);
    setup.source.refused();
    await setup.clock.to(hit + 16_999);
    expect(setup.asked).toHaveLength(2);
    await setup.clock.to(hit + 19_000);
    expect(setup.asked).toHaveLength(3);
    expect(setup.source.isReady()).toBe(true);
  });

  test("from an exchange that stays overloaded is retried less and less often", async () => {
    const setup = setUp((at) => (at < 1000 ? living(600_000) : limited(1)));
    await expectReady(setup);
    await setup.clock.to(1000);
    setup.source.refused();
    await setup.clock.to(31_000);
    const waits = setup.asked.slice(2).map((at, n) => at - setup.asked[n + 1]);
    expect(waits).toEqual([1500, 1500, 3000, 6000, 12_000]);
  });

  test("fails the first fetch with the delay, which the next attempt honours", async () => {
    const setup = setUp((at) => (at < 30_000 ? limited(30) : living(60_000)));
    const first = failure(setup.source.ready());
    await setup.clock.to(0);
    expect(await first).toMatchObject({
      code: ErrorCode.ResourceExhausted,
      message: expect.stringContaining("30 s") as string,
    });
    expect(setup.source.waitMs()).toBeGreaterThanOrEqual(30_000);
    const second = setup.source.ready();
    await setup.clock.to(29_999);
    expect(setup.asked).toHaveLength(1);
    await setup.clock.to(32_000);
    await second;
  });
});

describe("callers", () => {
  test("concurrent callers share one request", async () => {
    const setup = setUp(() => living(60_000));
    const all = Promise.all([setup.source.ready(), setup.source.ready(), setup.source.ready()]);
    await setup.clock.to(0);
    await all;
    expect(setup.asked).toHaveLength(1);
  });

  test("a hung source times out and is retried serially", async () => {
    const setup = setUp(() => "never");
    const first = failure(setup.source.ready());
    await setup.clock.to(10_000);
    expect((await first).code).toBe(ErrorCode.Unavailable);
    await setup.clock.to(120_000);
    expect(setup.most()).toBe(1);
    setup.source.close();
    expect(setup.clock.timers()).toBe(0);
  });

  test("aborting a wait does not cancel the request", async () => {
    const setup = setUp(() => away);
    const stop = new AbortController();
    const first = failure(setup.source.ready());
    await setup.clock.to(0);
    await first;
    const second = failure(setup.source.ready(stop.signal));
    stop.abort();
    expect((await second).code).toBe(ErrorCode.Cancelled);
    setup.source.close();
  });

  test("W2.06: a token for another incarnation closes the session", async () => {
    const setup = setUp((at) => living(60_000, at === 0 ? UID : "c".repeat(26)));
    await expectReady(setup);
    await setup.clock.to(60_000);
    expect(setup.source.ended()).toMatchObject({ code: ErrorCode.FailedPrecondition, next: "open a new session" });
  });

  test("closing clears timers, stops requests and emits nothing", async () => {
    const setup = setUp(() => living(60_000));
    const told: unknown[] = [];
    setup.source.watch((trouble) => told.push(trouble));
    await expectReady(setup);
    setup.source.close();
    await setup.clock.to(600_000);
    expect([setup.asked.length, setup.clock.timers(), told.length]).toEqual([1, 0, 0]);
  });
});
