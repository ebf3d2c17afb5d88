/** Session components in isolation: mailbox, deduplication and events. */
import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { createEvents } from "../../../shared/messaging/client/events.ts";
import { Lane, createMailbox } from "../../../shared/messaging/client/inbox/mailbox.ts";
import { createSeen } from "../../../shared/messaging/client/inbox/seen.ts";
import { messageKey } from "../../../shared/messaging/contract/handled.ts";
import { type Holds, createHolds } from "../../../shared/messaging/client/inbox/unacknowledged.ts";
import { pooledRandom } from "../../../shared/core/random.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";

describe("the mailbox", () => {
  test("keeps arrival order over its lanes, and drops the oldest live entries only", async () => {
    const lanes = fc.array(fc.constantFrom(Lane.Durable, Lane.History, Lane.Live), { maxLength: 60 });
    await fc.assert(
      fc.asyncProperty(lanes, fc.integer({ min: 1, max: 10 }), async (pushed, liveCapacity) => {
        const dropped: number[] = [];
        const mailbox = createMailbox<number>({ liveCapacity, onDropped: (entry) => dropped.push(entry) });
        for (const [index, lane] of pushed.entries()) mailbox.push(lane, index);
        const live = pushed.flatMap((lane, index) => (lane === Lane.Live ? [index] : []));
        expect(dropped).toEqual(live.slice(0, Math.max(0, live.length - liveCapacity)));
        const kept = pushed.map((_, index) => index).filter((index) => !dropped.includes(index));
        const read: (number | undefined)[] = [];
        for (const _ of kept) read.push(await mailbox.next());
        expect(read).toEqual(kept);
      }),
    );
  });

  test("hands a failure to the reader once, and reading goes on after it", async () => {
    const mailbox = createMailbox<string>({ liveCapacity: 1, onDropped: () => undefined });
    const waiting = mailbox.next();
    mailbox.fail(new CotalError(ErrorCode.NotFound, "gone"));
    await expect(waiting).rejects.toMatchObject({ code: "not-found" });
    mailbox.push(Lane.Durable, "back");
    expect(await mailbox.next()).toBe("back");
    mailbox.fail(new CotalError(ErrorCode.NotFound, "gone"));
    mailbox.recover();
    mailbox.push(Lane.Durable, "fine");
    expect(await mailbox.next()).toBe("fine");
  });

  test("delivers queued entries before a failure, and close returns unread entries", async () => {
    const mailbox = createMailbox<string>({ liveCapacity: 5, onDropped: () => undefined });
    mailbox.push(Lane.Durable, "a");
    mailbox.fail(new CotalError(ErrorCode.NotFound, "gone"));
    expect(await mailbox.next()).toBe("a");
    await expect(mailbox.next()).rejects.toMatchObject({ code: "not-found" });
    mailbox.push(Lane.Live, "b");
    expect(mailbox.close()).toEqual(["b"]);
    expect(await mailbox.next()).toBeUndefined();
  });

  test("a producer waits for capacity and is released on close", async () => {
    const mailbox = createMailbox<number>({ liveCapacity: 5, onDropped: () => undefined });
    for (let n = 0; n < 3; n += 1) mailbox.push(Lane.History, n);
    let roomy = false;
    void mailbox.waitForCapacity(Lane.History, 3).then(() => (roomy = true));
    await Promise.resolve();
    expect(roomy).toBe(false);
    await mailbox.next();
    await Promise.resolve();
    expect(roomy).toBe(true);
    const released = mailbox.waitForCapacity(Lane.History, 1);
    mailbox.close();
    await expect(released).resolves.toBeUndefined();
  });
});

describe("W4.10: deduplication", () => {
  const delivery = (id: string, from = "local.eve", subject = `cotal.main.chat.${from}.x`) => {
    const body = { id, ts: 1, space: "main", from: { id: from, name: "e" }, channel: "x", parts: [] };
    const read = readDelivery(subject, new TextEncoder().encode(JSON.stringify(body)));
    if (!read.ok) throw new Error(read.detail);
    return read.delivery;
  };

  test("keys on kind, sender and id without collisions, and skips empty ids", async () => {
    expect(messageKey(delivery(""))).toBeUndefined();
    const ids = fc.string({ unit: "binary", minLength: 1, maxLength: 400 }).filter((id) => id.isWellFormed());
    await fc.assert(
      fc.property(
        ids,
        ids,
        fc.constantFrom("local.eve", "local.fay"),
        fc.constantFrom("local.eve", "local.fay"),
        (a, b, x, y) => {
          expect(messageKey(delivery(a, x)) === messageKey(delivery(b, y))).toBe(a === b && x === y);
          expect((messageKey(delivery(a, x)) ?? "").length).toBeLessThan(300);
        },
      ),
    );
    expect(messageKey(delivery("a", "local.eve", "cotal.main.svc.r.local.eve"))).not.toBe(messageKey(delivery("a")));
  });

  test("is bounded, and forgets the oldest", () => {
    const keys = Array.from({ length: 100 }, (_, n) => String(n));
    for (let n = 0; n < keys.length; n += 1) {
      // Rebuild each time, because a lookup counts as a use.
      const seen = createSeen(3);
      for (const key of keys.slice(0, n + 1)) seen.add(key);
      const known = keys
        .slice(0, n + 1)
        .toReversed()
        .filter(seen.has)
        .toReversed();
      expect(known.slice(-3)).toEqual(keys.slice(Math.max(0, n - 2), n + 1));
      expect(known.length).toBeLessThanOrEqual(6);
    }
  });

  test("keeps recently used keys and drops forgotten ones", () => {
    const seen = createSeen(3);
    seen.add("used");
    for (let n = 0; n < 20; n += 1) {
      seen.add(String(n));
      expect(seen.has("used")).toBe(true);
    }
    for (const key of ["used", "19"]) {
      seen.forget(key);
      expect(seen.has(key)).toBe(false);
    }
  });
});

describe("unacknowledged copies", () => {
  const info = { stream: "S", consumer: "c", deliveryCount: 1, streamSequence: 1, consumerSequence: 1, pending: 0 };
  function hands(up = true): { holds: Holds; sent: string[]; clock: { now: number; up: boolean }; lapsed: string[] } {
    const clock = { now: 0, up };
    const sent: string[] = [];
    const lapsed: string[] = [];
    const holds = createHolds({
      publishNow: () => undefined,
      publish: (subject, body) => sent.push(`${subject} ${body.split(" ")[0]}`),
      ackWaitMs: 60,
      isUp: () => clock.up,
      now: () => clock.now,
      onSettled: () => undefined,
      onLapsed: (label) => lapsed.push(label),
    });
    return { holds, sent, clock, lapsed };
  }
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  test("W8.16: are renewed within the ack wait, but not after it may have expired", async () => {
    const { holds, sent, clock, lapsed } = hands();
    holds.track({ key: "k", same: "k" }, { subject: "r1", info }, "m");
    clock.now = 25;
    await vi.advanceTimersByTimeAsync(30);
    expect(sent).toEqual(["r1 +WPI"]);
    clock.now = 100;
    await vi.advanceTimersByTimeAsync(30);
    clock.now = 130;
    await vi.advanceTimersByTimeAsync(30);
    expect(sent).toEqual(["r1 +WPI"]);
    expect(lapsed).toEqual(["m"]);
    holds.stop();
  });

  test("no renewal counts while the connection is down", async () => {
    const { holds, sent, clock, lapsed } = hands(false);
    holds.track({ key: "k", same: "k" }, { subject: "r1", info }, "m");
    clock.now = 30;
    await vi.advanceTimersByTimeAsync(30);
    clock.now = 61;
    await vi.advanceTimersByTimeAsync(30);
    expect(sent).toEqual([]);
    expect(lapsed).toEqual(["m"]);
    holds.stop();
  });

  test("a reconnect renews at once those whose ack wait still runs, and does not delay the next renewal", async () => {
    const { holds, sent, clock } = hands();
    holds.track({ key: "old", same: "old" }, { subject: "r1", info }, "old");
    clock.now = 50;
    holds.track({ key: "new", same: "new" }, { subject: "r2", info }, "new");
    holds.track({ key: "unclaimed", same: "unclaimed" }, { subject: "r3", info }, "unclaimed", { requiresTake: true });
    clock.now = 65;
    holds.repeatRenewals();
    expect(sent).toEqual(["r2 +WPI"]);
    clock.now = 71;
    await vi.advanceTimersByTimeAsync(10);
    expect(sent).toEqual(["r2 +WPI", "r2 +WPI"]);
    holds.stop();
  });

  test("a duplicate is settled once, with the first copy", () => {
    const { holds, sent } = hands();
    const hold = holds.track({ key: "k", same: "k" }, { subject: "r1", info }, "m");
    const shown = { deliveries: 1 };
    hold.trackDeliveries(shown);
    expect(
      holds.mergeRedelivery(
        { key: "k", same: "k" },
        { subject: "r2", info: { ...info, streamSequence: 9, deliveryCount: 2 } },
      ),
    ).toBe(true);
    expect(holds.mergeRedelivery({ key: undefined, same: "other" }, { subject: "r3", info })).toBe(false);
    expect(shown.deliveries).toBe(2);
    hold.ack();
    hold.nak(0);
    expect(sent).toEqual(["r1 +ACK", "r2 +ACK"]);
    expect(holds.size()).toBe(0);
    holds.stop();
  });
});

describe("events", () => {
  test("counts every rejected delivery but rate-limits the events", () => {
    const told: unknown[] = [];
    const events = createEvents((event) => told.push(event));
    for (let n = 0; n < 5000; n += 1) events.rejected("chat", "malformed-json", "x");
    expect(events.stats(0).rejected).toEqual({ "malformed-json": 5000 });
    expect(told.length).toBeGreaterThan(0);
    expect(told.length).toBeLessThan(500);
  });

  test("aggregates drops and isolates a listener that throws", async () => {
    const told: unknown[] = [];
    const events = createEvents((event) => {
      told.push(event);
      throw new Error("listener");
    });
    for (let n = 0; n < 100; n += 1) events.dropped();
    events.close();
    expect(told).toEqual([{ type: "dropped", rail: "chat", count: 100 }]);
    expect(events.stats(0).dropped).toBe(100);
  });

  test("an iterator receives later events and ends with the session", async () => {
    const events = createEvents(undefined);
    const iterator = events.iterate();
    events.emit({ type: "up", server: "s" });
    expect(await iterator.next()).toMatchObject({ value: { type: "up" } });
    const last = iterator.next();
    events.close();
    expect(await last).toEqual({ done: true, value: undefined });
  });
});

test("the random pool never reuses bytes", () => {
  const random = pooledRandom();
  const drawn = Array.from({ length: 2000 }, () => Buffer.from(random(17)).toString("hex"));
  expect(new Set(drawn).size).toBe(2000);
  expect(random(10_000)).toHaveLength(10_000);
});
