/** How a connection reacts to logins that the broker keeps rejecting. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createLoginPacing } from "../../../shared/core/broker/connection/login-pacing.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["performance"] }));
afterEach(() => void vi.useRealTimers());

function setUp(policy = {}) {
  const provider = { refused: vi.fn<() => void>(), isReady: () => true };
  const closing = new AbortController();
  const options = { provider, isSettled: () => true, isEndless: true, retryQuickly: false, closed: closing.signal };
  return { ...createLoginPacing({ ...options, ...policy }), fetches: provider.refused, closing };
}

test("the first rejection fetches a credential, and later ones do so once a minute", () => {
  const { rejected, fetches } = setUp();
  for (const count of [1, 2, 3]) rejected(count);
  expect(fetches).toHaveBeenCalledTimes(1);
  vi.advanceTimersByTime(60_000);
  for (const count of [4, 5]) rejected(count);
  expect(fetches).toHaveBeenCalledTimes(2);
  // The connection was up in between.
  rejected(1);
  expect(fetches).toHaveBeenCalledTimes(3);
});

test.each([{ isEndless: false }, { retryQuickly: true }])("with %o, every rejection fetches one", async (policy) => {
  const { rejected, fetches, untilAllowed } = setUp(policy);
  for (const count of [1, 2, 9]) rejected(count);
  await untilAllowed();
  expect(fetches).toHaveBeenCalledTimes(3);
});

test("a repeated rejection delays the next login, until the connection closes", async () => {
  const { rejected, untilAllowed, closing } = setUp();
  rejected(1);
  await untilAllowed();
  rejected(9);
  const allowed = untilAllowed().then(() => "allowed");
  expect(await Promise.race([allowed, new Promise((resolve) => setTimeout(resolve, 50, "waiting"))])).toBe("waiting");
  closing.abort();
  expect(await allowed).toBe("allowed");
});
