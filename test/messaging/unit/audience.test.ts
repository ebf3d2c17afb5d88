/** The timing and limits of the audience cache, on a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type Call, CotalError, ErrorCode } from "../../../shared/sdk/index.ts";
import { createAudienceCache } from "../../../shared/messaging/client/publish/audience.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const channel = (name: string) => ({ kind: "chat", channel: name }) as const;
const reply = (state: string) => ({ data: { state }, instanceId: "x", epoch: 1 });
const UNAVAILABLE = { state: "unknown", reason: "unavailable" };

function setUp() {
  const call = vi.fn<Call>().mockResolvedValue(reply("online"));
  return { call, ...createAudienceCache(call, () => Date.now()) };
}

test("a steady sender waits for the first lookup only", async () => {
  const { call, forSend } = setUp();
  await Promise.all([forSend(channel("a")), forSend(channel("a"))].map((result) => Promise.resolve(result)));
  for (let sent = 0; sent < 100; sent += 1) {
    expect(forSend(channel("a"))).toEqual({ state: "online" });
    await vi.advanceTimersByTimeAsync(100);
  }
  expect(call).toHaveBeenCalledTimes(3);
});

test("the service can extend the lifetime of an answer", async () => {
  const { call, forSend } = setUp();
  call.mockResolvedValue({ ...reply("online"), data: { state: "online", cacheMs: 20_000 } });
  await forSend(channel("a"));
  await vi.advanceTimersByTimeAsync(15_000);
  expect(forSend(channel("a"))).toEqual({ state: "online" });
  expect(call).toHaveBeenCalledTimes(1);
});

test("an expired answer is not reported", async () => {
  const { call, forSend } = setUp();
  await forSend(channel("a"));
  call.mockRejectedValue(new CotalError(ErrorCode.Unavailable, "no responders"));
  await vi.advanceTimersByTimeAsync(5000);
  expect(await forSend(channel("a"))).toEqual(UNAVAILABLE);
});

test("a silent service delays one result, and gets a bounded number of requests", async () => {
  const { call, forSend } = setUp();
  call.mockReturnValue(new Promise(() => undefined));
  const first = forSend(channel("a"));
  await vi.advanceTimersByTimeAsync(250);
  expect(await first).toEqual(UNAVAILABLE);
  for (let index = 0; index < 100; index += 1) expect(forSend(channel(`c${index}`))).toEqual(UNAVAILABLE);
  expect(call).toHaveBeenCalledTimes(8);
});

test("lookups that keep timing out become rare, and return to normal after an answer", async () => {
  const { call, forSend } = setUp();
  const callsIn = async (seconds) => {
    call.mockClear();
    for (let second = 0; second < seconds; second += 1) {
      await forSend(channel("a"));
      await vi.advanceTimersByTimeAsync(1000);
    }
    return call.mock.calls.length;
  };
  call.mockRejectedValue(new CotalError(ErrorCode.Unavailable, "no responders"));
  expect(await callsIn(60)).toBe(60);
  call.mockRejectedValue(new CotalError(ErrorCode.DeadlineExceeded, "no reply"));
  expect(await callsIn(60)).toBeLessThanOrEqual(10);
  call.mockResolvedValue(reply("online"));
  await callsIn(20);
  expect(await callsIn(60)).toBe(15);
});

test("one stall pauses lookups only briefly, however many of them time out in it", async () => {
  const { call, forSend } = setUp();
  const stall = Promise.withResolvers();
  call.mockReturnValue(stall.promise);
  for (const name of ["a", "b", "c", "d"]) void forSend(channel(name));
  await vi.advanceTimersByTimeAsync(1500);
  stall.reject(new CotalError(ErrorCode.DeadlineExceeded, "no reply"));
  call.mockResolvedValue(reply("online"));
  await vi.advanceTimersByTimeAsync(1000);
  await forSend(channel("a"));
  await vi.advanceTimersByTimeAsync(0);
  expect(forSend(channel("a"))).toEqual({ state: "online" });
});

test("sending to many destinations does not cost a lookup each", async () => {
  const { call, forSend } = setUp();
  for (let index = 0; index < 500; index += 1) await forSend(channel(`c${index}`));
  expect(call).toHaveBeenCalledTimes(50);
});

test("a denied lookup is not repeated for later sends", async () => {
  const { call, forSend } = setUp();
  call.mockRejectedValue(new CotalError(ErrorCode.PermissionDenied, "denied"));
  await forSend(channel("a"));
  await vi.advanceTimersByTimeAsync(60_000);
  expect(forSend(channel("b"))).toEqual({ state: "unknown", reason: "not-permitted" });
  expect(call).toHaveBeenCalledTimes(1);
});
