/** Which calls wait for a restarting daemon. test/cluster/week.slow.test.ts restarts real ones. */
import { expect, test, vi } from "vitest";
import { callTimeoutError, noRespondersError } from "../../../shared/endpoints/client/call-errors.ts";
import { watchRestarts } from "../../../shared/endpoints/client/restart-wait.ts";

const ABSENT = noRespondersError("manager", "manager ps");
const REPLY = { data: [] };

test("a call waits only for a daemon that has answered before", async () => {
  const send = vi.fn<() => Promise<unknown>>().mockResolvedValue(REPLY);
  const call = watchRestarts(send).waiting();

  send.mockRejectedValueOnce(ABSENT);
  await expect(call("manager", "ps")).rejects.toBe(ABSENT);
  await call("manager", "ps");
  send.mockRejectedValueOnce(ABSENT);
  expect(await call("manager", "ps")).toBe(REPLY);
});

test("a request that an instance may have received is not sent again", async () => {
  const timeout = callTimeoutError("manager spawn", 15_000);
  const send = vi
    .fn<() => Promise<unknown>>()
    .mockRejectedValueOnce(ABSENT)
    .mockRejectedValueOnce(timeout)
    .mockResolvedValue(REPLY);

  await expect(watchRestarts(send, ["manager"]).waiting()("manager", "spawn")).rejects.toBe(timeout);
  expect(send).toHaveBeenCalledTimes(2);
});

test("a daemon that stays away fails the call with the error that it would have without waiting", async () => {
  const send = vi.fn<() => Promise<unknown>>().mockRejectedValue(ABSENT);
  const call = watchRestarts(send, ["manager"]).waiting();

  await expect(call("manager", "ps", undefined, { deadlineMs: 2300 })).rejects.toBe(ABSENT);
});
