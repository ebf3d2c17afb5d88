/** Pull frequency with a fake durable and clock. */
import { performance } from "node:perf_hooks";
import type { Msg, MsgCallback, NatsConnection } from "@nats-io/transport-node";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { createPacer } from "../../../shared/messaging/client/inbox/pacing.ts";
import { createPullLoop } from "../../../shared/messaging/client/inbox/pull.ts";

const LEAD = "_INBOX.pull.";
const SECONDS = 10;
const EVERY_MS = 20;

beforeEach(() => vi.useFakeTimers());
afterEach(() => vi.useRealTimers());

/** A durable that answers each pull after `delayMs` while it has something, and the loop that reads it. */
function durable(isNew: boolean, { backlog = 0, delayMs = 0, isPaced = false } = {}) {
  let [waiting, taken] = [backlog, 0];
  /** The reply subjects of the waiting pulls. */
  const out: string[] = [];
  /** The times of all fetches. */
  const moments = new Set<number>();
  const callbacks = new Map<string, MsgCallback<Msg>>();
  const nc = {
    subscribe: (subject: string, { callback }: { callback: MsgCallback<Msg> }) => {
      callbacks.set(subject, callback);
      return { drain: () => Promise.resolve(), unsubscribe: () => undefined };
    },
    isClosed: () => false,
    isDraining: () => false,
    flush: () => Promise.resolve(),
  } as unknown as NatsConnection;
  const serve = (): void => {
    while (waiting > 0 && out.length > 0) {
      [waiting, taken] = [waiting - 1, taken + 1];
      moments.add(Date.now());
      void callbacks.get(out.shift() ?? "")?.(null, { subject: "a.copy" } as Msg);
    }
  };
  const loop = createPullLoop({
    absence: { isMissing: () => true, reset: () => undefined },
    nc,
    pull: (reply) => {
      const arrive = (): void => {
        out.push(reply);
        queueMicrotask(serve);
      };
      if (delayMs === 0) arrive();
      else setTimeout(arrive, delayMs);
    },
    isPaced,
    replyPrefix: LEAD,
    expiresMs: 2000,
    maxOutstanding: 48,
    freeCapacity: () => 256,
    backlog: () => waiting,
    isUp: () => true,
    onMessage: () => (isNew ? undefined : waiting),
    onState: () => undefined,
    onLost: () => undefined,
    now: () => Date.now(),
  });
  loop.kick();
  return {
    taken: () => taken,
    moments,
    arrive: () => {
      waiting += 1;
      serve();
    },
  };
}

async function whileTheyCome({ arrive }: { readonly arrive: () => void }): Promise<void> {
  for (let ms = 0; ms < SECONDS * 1000; ms += EVERY_MS) {
    arrive();
    await vi.advanceTimersByTimeAsync(EVERY_MS);
  }
}

test("fetches copies that bring nothing new in one batch per second", async () => {
  const one = durable(false);
  await whileTheyCome(one);
  expect(one.moments.size).toBeGreaterThanOrEqual(SECONDS - 1);
  expect(one.moments.size).toBeLessThanOrEqual(SECONDS + 1);
  await vi.advanceTimersByTimeAsync(1100);
  expect(one.taken()).toBe((SECONDS * 1000) / EVERY_MS);
});

test("delivers new messages immediately", async () => {
  const one = durable(true);
  await whileTheyCome(one);
  expect([one.moments.size, one.taken()]).toEqual([500, 500]);
});

test.each([
  { delayMs: 40, isPaced: true, isRead: true },
  { delayMs: 200, isPaced: true, isRead: false },
  { delayMs: 200, isPaced: false, isRead: true },
])("with pulls of $delayMs ms and pacing $isPaced, a backlog is read in 10 s: $isRead", async ({ isRead, ...rest }) => {
  const idle = vi.spyOn(performance, "eventLoopUtilization");
  idle.mockImplementation(() => ({ idle: Date.now(), active: 0, utilization: 0 }));
  onTestFinished(() => idle.mockRestore());
  const one = durable(true, { backlog: 1000, ...rest });
  await vi.advanceTimersByTimeAsync(10_000);
  expect(one.taken() === 1000).toBe(isRead);
  await vi.advanceTimersByTimeAsync(200_000);
  expect(one.taken()).toBe(1000);
});

/** The pauses after pulls that take these times. A pull that takes `undefined` is lost. */
async function pausesAfter(pingMs, times) {
  let waited = 0;
  const pong = Promise.withResolvers();
  const pacer = createPacer(
    () => pong.promise,
    () => waited,
    () => 1,
  );
  const pauses = [];
  for (const [index, ms] of times.entries()) {
    pacer.onPull(2 * index);
    waited += pingMs;
    pong.resolve();
    await vi.advanceTimersByTimeAsync(0);
    waited += (ms ?? 4000) - pingMs;
    pauses.push(pacer.onAnswer(2 * index + (ms === undefined ? 1 : 0)));
  }
  return pauses;
}

test.each([
  { broker: "an overloaded broker", pingMs: 1, times: [151, 151, 9000, 9000, 1], pauses: [0, 3000, 3000, 10_000, 0] },
  { broker: "a broker that stalls once", pingMs: 1, times: [1, 2000, 1], pauses: [0, 0, 0] },
  { broker: "a distant broker", pingMs: 600, times: [610, 620, 640], pauses: [0, 0, 0] },
  { broker: "a broker that loses pulls", pingMs: 1, times: [undefined, undefined], pauses: [0, 0] },
])("a backlog on $broker is read with the pauses $pauses", async ({ pingMs, times, pauses }) => {
  expect(await pausesAfter(pingMs, times)).toEqual(pauses);
});

test("pulls share a reply subject, which is given up only after its pulls are answered", async () => {
  const subscriptions = new Map();
  const replies = [];
  const nc = {
    subscribe: (subject, { callback }) => {
      subscriptions.set(subject, callback);
      return { unsubscribe: () => subscriptions.delete(subject) };
    },
    isClosed: () => false,
    isDraining: () => false,
  };
  let received = 0;
  const loop = createPullLoop({
    absence: { isMissing: () => true, reset: () => undefined },
    nc,
    replyPrefix: LEAD,
    expiresMs: 2000,
    maxOutstanding: 48,
    now: () => Date.now(),
    freeCapacity: () => 256,
    backlog: () => 1,
    isUp: () => true,
    onState: () => undefined,
    pull: (reply) => replies.push(reply),
    onMessage: () => void (received += 1),
  });
  loop.kick();
  // Answers the oldest pull, which fails if nobody listens to its subject.
  for (let n = 0; n < 2000; n += 1) subscriptions.get(replies[n])(null, { subject: "a.copy" });
  loop.close();
  expect(received).toBe(2000);
  expect(new Set(replies).size).toBe(8);
  expect([...subscriptions.keys()]).toEqual([replies.at(-1)]);
});
