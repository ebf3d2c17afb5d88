import { expect, test, vi } from "vitest";
import type { GoalsOptions } from "../../../shared/actions/client/goals.ts";
import { createSessionGoals } from "../../../shared/actions/client/session-goals.ts";
import { notExecuted } from "../../../shared/core/contract/errors.ts";

test("a stored submission is not repeated under a new id when its decision cannot be read", async () => {
  const request = vi.fn<() => Promise<object>>(async () => ({ data: Buffer.from('{"seq":1}') }));
  const closed = () => new Promise(() => undefined);
  const nc = { request, closed, subscribe: () => undefined, isClosed: () => false, isDraining: () => false };
  const ask = () => Promise.reject(notExecuted("contract-mismatch", "the delivery service has another version"));
  const caller = { principal: { owner: "local", actor: "alice" }, uid: "a".repeat(26) };
  const options = { nc, transport: { space: "main", ask }, caller, name: "alice" } as unknown as GoalsOptions;

  // Any built-in command will do, because it needs no contract lookup.
  const submitted = createSessionGoals(options, ask).submit("delivery", "recipients", {});
  await expect(submitted).rejects.toMatchObject({ code: "contract-mismatch", outcome: "unknown" });
  expect(request).toHaveBeenCalledOnce();
});
