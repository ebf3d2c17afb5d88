import { PassThrough } from "node:stream";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { HIDDEN_POLL_MS, MAX_TOPICS, Watches } from "../../../console/server/stream/watches.ts";
import { HEARTBEAT_MS, createNoticeWriter } from "../../../console/server/stream/writer.ts";
import { notExecuted } from "../../../shared/core/contract/errors.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval"] }));
afterEach(() => void vi.useRealTimers());

const elapse = (ms) => vi.advanceTimersByTimeAsync(ms);

/** Watches of a value that the test sets, and one listener. */
function setUp(source = {}) {
  const state = { value: 0, reads: 0, onEvent: () => undefined };
  const read = () => {
    state.reads += 1;
    if (state.value instanceof Error) throw state.value;
    return { version: state.value };
  };
  const watches = new Watches(() => (onEvent) => {
    state.onEvent = onEvent;
    return { read, everyMs: 1000, ...source };
  });
  const listener = vi.fn<() => void>();
  watches.set(listener, ["runs"]);
  return { state, watches, listener };
}

describe("watches", () => {
  test("report the first reading, and then only changes", async () => {
    const { state, listener } = setUp();
    await elapse(10_000);
    expect(listener.mock.calls).toEqual([[{ topic: "runs" }]]);
    state.value = 1;
    await elapse(10_000);
    expect(listener).toHaveBeenCalledTimes(2);
  });

  test("poll seldom while every listener is hidden, and read at once when one is shown", async () => {
    const { state, watches, listener } = setUp();
    const other = vi.fn<() => void>();
    watches.set(other, ["runs"]);
    watches.setHidden(listener, true);
    await elapse(10_000);
    expect(state.reads).toBe(11);
    watches.setHidden(other, true);
    await elapse(2 * HIDDEN_POLL_MS);
    expect(state.reads).toBe(13);
    watches.setHidden(other, false);
    await elapse(0);
    expect(state.reads).toBe(14);
  });

  test("report when a failure starts and when it ends", async () => {
    const { state, listener } = setUp();
    state.value = notExecuted("unavailable", "down");
    await elapse(10_000);
    expect(listener).toHaveBeenCalledTimes(2);
    state.value = 0;
    await elapse(10_000);
    expect(listener).toHaveBeenCalledTimes(3);
  });

  test("listeners share the reads, which stop after the last one has left", async () => {
    const { state, watches, listener } = setUp();
    await elapse(500);
    const other = vi.fn<() => void>();
    watches.set(other, ["runs"]);
    expect(other).toHaveBeenCalledTimes(1);
    await elapse(2000);
    watches.set(listener, []);
    state.value = 1;
    await elapse(1000);
    watches.set(other, []);
    await elapse(10_000);
    expect([state.reads, listener.mock.calls.length, other.mock.calls.length]).toEqual([4, 1, 2]);
  });

  test("a burst of events causes few reads and notices, the last of them after the last change", async () => {
    const { state, listener } = setUp({ everyMs: Infinity });
    const seen = [];
    listener.mockImplementation(() => seen.push(state.value));
    for (state.value = 1; state.value < 1000; state.value += 1) {
      state.onEvent();
      await elapse(1);
    }
    state.onEvent();
    await elapse(10_000);
    expect(seen.at(-1)).toBe(1000);
    expect(Math.max(state.reads, seen.length)).toBeLessThan(10);
  });

  test("a change that is stored after its event is found", async () => {
    const { state, listener } = setUp({ everyMs: 60_000, hasEarlyEvents: true });
    await elapse(1000);
    state.onEvent();
    await elapse(2000);
    state.value = 1;
    await elapse(8000);
    expect(listener).toHaveBeenCalledTimes(2);
  });

  test("a state that a page loaded between two polls is reported when it ends", async () => {
    const { state, watches, listener } = setUp();
    await elapse(400);
    state.value = 1;
    watches.check(["runs"]);
    await elapse(100);
    state.value = 0;
    listener.mockClear();
    await elapse(2000);
    expect(listener).toHaveBeenCalledTimes(1);
  });

  test("an outage makes pages load again, and a routine reconnect does not", async () => {
    const { watches, listener } = setUp();
    await elapse(500);
    watches.catchUp();
    await elapse(500);
    expect(listener).toHaveBeenCalledTimes(1);
    watches.restart();
    await elapse(500);
    expect(listener).toHaveBeenCalledTimes(2);
  });

  test("the number of topics and the rate of polls are limited", async () => {
    const { state, watches } = setUp();
    const topics = Array.from({ length: MAX_TOPICS }, (_, index) => `run:${index}`);
    expect(() => watches.set(vi.fn(), topics)).toThrow("more than 1000");
    expect(watches.size).toBe(1);
    watches.set(vi.fn(), topics.slice(1));
    await elapse(19_000);
    expect([watches.size, state.reads]).toEqual([MAX_TOPICS, MAX_TOPICS]);
  });
});

describe("a stream", () => {
  const linesOf = (out) => String(out.read(out.readableLength)).trim().split("\n").map(JSON.parse);
  const large = { topic: "channel:a", payload: "x".repeat(200_000) };

  test("has heartbeats", async () => {
    const out = new PassThrough();
    createNoticeWriter(out, vi.fn())({ topic: "runs" });
    await elapse(HEARTBEAT_MS);
    expect(linesOf(out)).toEqual([{}, { topic: "runs" }, {}]);
  });

  test("keeps one notice per topic, without its payload, for a browser that is not reading", async () => {
    const out = new PassThrough();
    const send = createNoticeWriter(out, vi.fn());
    for (let count = 0; count < 100; count += 1) for (const notice of [large, { topic: "runs" }]) send(notice);
    out.once("drain", () => out.end());
    const text = out.setEncoding("utf8").reduce((all, chunk) => all + chunk, "");
    expect((await text).trim().split("\n").map(JSON.parse)).toEqual([
      {},
      large,
      { topic: "runs" },
      { topic: "channel:a" },
    ]);
  });

  test("is closed if the browser reads nothing for a minute", async () => {
    const out = new PassThrough();
    createNoticeWriter(out, vi.fn())(large);
    await elapse(59_000);
    expect(out.destroyed).toBe(false);
    await elapse(1000);
    expect(out.destroyed).toBe(true);
  });
});
