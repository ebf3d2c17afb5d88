/** When a runner shows in its presence that its agent works. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { publishPresence } from "../../../../services/manager/runner/presence.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function idleAgent() {
  const [published, stopping] = [[] as string[], new AbortController()];
  let [current, listener] = [{ state: "idle", permissions: [] }, (_status: object): void => undefined];
  const status = { get: () => current, watch: (given) => void (listener = given) };
  const session = { setPresence: (change) => published.push(change.status) };
  publishPresence({ session, status, stopping: stopping.signal, launch: {} } as never, {} as never);
  const enter = (state: string) => listener((current = { ...current, state }));
  enter("idle");
  return { published, enter, stop: () => stopping.abort() };
}

test.each([
  [249, ["idle"]],
  [250, ["idle", "working"]],
])("after %i ms of a turn, peers have seen %j", (ms, seen) => {
  const { published, enter } = idleAgent();
  enter("working");
  vi.advanceTimersByTime(ms);
  expect(published).toEqual(seen);
  enter("idle");
  vi.runAllTimers();
  expect(published).toEqual([...seen, "idle"]);
});

test("a wait shows at once, and so does the work that follows it", () => {
  const { published, enter } = idleAgent();
  for (const state of ["working", "waiting", "working"]) enter(state);
  vi.runAllTimers();
  expect(published).toEqual(["idle", "waiting", "working"]);
});

test("an agent that is stopped early in a turn is not shown as working afterwards", () => {
  const { published, enter, stop } = idleAgent();
  enter("working");
  stop();
  vi.runAllTimers();
  expect(published).toEqual(["idle"]);
});
