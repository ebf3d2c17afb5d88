/** The per-caller request budget, on a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createCpuMeter } from "../../../shared/endpoints/server/cpu-meter.ts";
import { type RequestKind, createRequestBudget } from "../../../shared/endpoints/server/request-budget.ts";
import { maxRequestBytes, provenSender } from "../../../shared/daemon/request-limits.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("every request either runs or is reported as discarded, also in a flood", async () => {
  const { budget, floods } = setUp();
  let ended = 0;
  const onDiscarded = () => void (ended += 1);
  const run = async () => (onDiscarded(), { replyBytes: 0, ok: false });
  const request = { command: "c", bytes: 100, kind: "other", run, refuse: () => undefined, onDiscarded };
  budget.submit("other", request);
  for (let sent = 1; sent < 10_000; sent += 1) budget.submit("flooder", request);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(floods).toContain("flooder");
  expect(ended).toBe(10_000);
});

/** Allows a burst of 500 requests, then 100 a second. The CPU time of a read counts as 99 more. */
function setUp() {
  const floods: string[] = [];
  const budget = createRequestBudget({
    perSecond: 100,
    onFlood: (caller) => floods.push(caller),
    now: Date.now,
    meter: () => () => 99 * 250,
  });
  const send = (caller: string, count: number, { replyBytes = 0, ok = true, kind = "other" as RequestKind } = {}) => {
    const counts = { ran: 0, refused: 0 };
    const run = () => {
      counts.ran += 1;
      return Promise.resolve({ replyBytes, ok });
    };
    const refuse = (): void => void (counts.refused += 1);
    for (let sent = 0; sent < count; sent += 1) budget.submit(caller, { command: "c", bytes: 100, kind, run, refuse });
    return counts;
  };
  return { budget, floods, send };
}

test("a caller is not limited while nobody else waits for the daemon", () => {
  const { send } = setUp();
  send("light", 1, { kind: "background" });
  expect(send("heavy", 20_000)).toEqual({ ran: 20_000, refused: 0 });
});

test("a heavy caller is slowed to the rate, and others do not wait behind it", async () => {
  const { send, budget } = setUp();
  send("light", 1);
  const heavy = send("heavy", 800);
  expect([heavy.ran, send("light", 1).ran]).toEqual([500, 1]);
  await vi.advanceTimersByTimeAsync(1000);
  expect(heavy.ran).toBe(600);
  budget.flush();
  expect(heavy).toEqual({ ran: 800, refused: 0 });
});

test("a large reply counts as several requests", async () => {
  const { send } = setUp();
  send("light", 1);
  send("heavy", 1, { replyBytes: 49 * 4096 });
  await vi.advanceTimersByTimeAsync(0);
  expect(send("heavy", 100).ran).toBe(9);
});

test("reads start four at a time and pay for their CPU time", async () => {
  const { send } = setUp();
  send("light", 1);
  const reads = send("heavy", 64, { kind: "read" });
  expect(reads.ran).toBe(4);
  await vi.advanceTimersByTimeAsync(500);
  const burst = reads.ran;
  await vi.advanceTimersByTimeAsync(3000);
  expect(reads).toEqual({ ran: burst + 3, refused: 0 });
});

test("concurrent requests share the CPU time used while they overlap", () => {
  const readings = [1000, 1010, 1050, 1055];
  const meter = createCpuMeter(() => readings.shift() ?? Number.NaN);
  expect([meter(), meter()].map((stop) => stop())).toEqual([30, 25]);
});

test("a caller whose requests fail is slowed even when alone, and refused after ten seconds", async () => {
  const { send, floods } = setUp();
  send("broken", 500, { ok: false });
  await vi.advanceTimersByTimeAsync(0);
  const more = send("broken", 1020, { ok: false });
  await vi.advanceTimersByTimeAsync(11_000);
  expect([more, floods]).toEqual([{ ran: 1000, refused: 20 }, []]);
});

test("a caller that ignores refusals is reported once, and is served again after it stops", async () => {
  const { send, floods } = setUp();
  send("light", 1);
  expect([send("flood", 10_000), floods]).toEqual([{ ran: 500, refused: 2000 }, ["flood"]]);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(send("flood", 1).ran).toBe(1);
});

test("a flooder that returns gets a small burst and is reported at once, until a minute has passed", async () => {
  const { send, floods } = setUp();
  const floodAfter = async (ms: number) => {
    await vi.advanceTimersByTimeAsync(ms);
    send("light", 1);
    return { ...send("flood", 10_000) };
  };
  await floodAfter(0);
  expect([await floodAfter(30_000), floods.length]).toEqual([{ ran: 32, refused: 0 }, 2]);
  expect(await floodAfter(60_000)).toMatchObject({ ran: 500 });
});

test.each([
  ['{"v":1}', "o.a"],
  ['{"stream":"CHAT_main","seq":1}', ""],
  ['{"error":{"code":400}}', ""],
  ['{"server":{}}', ""],
  ["", ""],
])("the payload %j counts against %j", (payload, sender) => {
  expect(provenSender({ owner: "o", actor: "a" }, Buffer.from(payload))).toBe(sender);
});

test.each([
  ["auth", "handle-list", 16],
  ["auth", "handle-redeem", 256],
  ["provisioner", "mint", 256],
  ["provisioner", "register", 1024],
])("%s %s accepts %i KiB", (endpoint, command, kib) => {
  expect(maxRequestBytes(endpoint, command)).toBe(kib * 1024);
});
