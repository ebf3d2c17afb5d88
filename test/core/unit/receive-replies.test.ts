import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { receiveReplies } from "../../../shared/core/broker/connection/inbox.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const spy = (run = () => undefined) => vi.fn<typeof run>(run);

function start(publish = () => undefined) {
  const [unsubscribe, unwatch] = [spy(), spy()];
  const nc = { publish: spy(publish), subscribe: spy(() => ({ unsubscribe })) };
  const denials = { watch: spy(() => unwatch) };
  const replies = [];
  const request = { subject: "ask", body: "x", reply: "mine", timeoutMs: 100, denials };
  const ended = receiveReplies(nc, request, (message) => replies.push(message) === 2);
  const isReleased = () =>
    unsubscribe.mock.calls.length > 0 && unwatch.mock.calls.length > 0 && vi.getTimerCount() === 0;
  const [[, { callback }]] = nc.subscribe.mock.calls;
  return { nc, ended, replies, isReleased, deliver: callback, deny: denials.watch.mock.calls[0][2] };
}

test.each([
  ["enough replies", ({ deliver }) => deliver(null, "b"), ["a", "b"]],
  ["the timeout", () => vi.advanceTimersByTime(1), ["a"]],
  ["a denied subscription", ({ deliver }) => deliver(new Error("denied")), ["a"]],
  ["a denied publish", ({ deny }) => deny(), ["a"]],
])("waits until %s, and leaves nothing behind", async (_, end, replies) => {
  const request = start();
  expect(request.nc.publish.mock.calls).toEqual([["ask", "x", { reply: "mine" }]]);
  request.deliver(null, "a");
  vi.advanceTimersByTime(99);
  expect(request.isReleased()).toBe(false);
  end(request);
  await request.ended;
  expect([request.replies, request.isReleased()]).toEqual([replies, true]);
});

test("rejects if the request cannot be sent", async () => {
  const { ended, isReleased } = start(() => {
    throw new Error("closed");
  });
  await expect(ended).rejects.toThrow("closed");
  expect(isReleased()).toBe(true);
});
