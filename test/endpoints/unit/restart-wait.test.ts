/** Which calls wait for a restarting daemon. test/cluster/week.slow.test.ts restarts real ones. */
import { expect, onTestFinished, test, vi } from "vitest";
import { callTimeoutError, noRespondersError } from "../../../shared/endpoints/client/call-errors.ts";
import { RESTART_MS, watchRestarts, withRestartWait } from "../../../shared/endpoints/client/restart-wait.ts";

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

test("calls fail at once when a service has been away for longer than a restart takes, until it has answered", async () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const send = vi.fn<() => Promise<unknown>>().mockRejectedValue(ABSENT);
  const client = withRestartWait({ call: send });
  const call = (options = {}) => client.call("com.example.math", "add", undefined, options);
  for (const ms of [0, RESTART_MS / 2]) {
    now.mockReturnValue(ms);
    await expect(call({ signal: AbortSignal.abort() })).rejects.toBe(ABSENT);
  }

  now.mockReturnValue(RESTART_MS);
  send.mockResolvedValue(REPLY).mockRejectedValueOnce(ABSENT);
  await expect(call()).rejects.toBe(ABSENT);

  await call();
  send.mockRejectedValueOnce(ABSENT);
  expect(await call()).toBe(REPLY);
});
