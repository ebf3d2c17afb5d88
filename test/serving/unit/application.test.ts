import { expect, test, vi } from "vitest";
import { hidingExceptions } from "../../../shared/endpoints/server/exceptions.ts";
import { servingApplication } from "../../../shared/serving/application.ts";

test("a handler that hangs is not called again, and repeated deliveries report no fault", async () => {
  const reply = Promise.withResolvers<string>();
  const handle = vi.fn<() => Promise<string>>(() => reply.promise);
  const { handlers } = servingApplication({ service: "jobs", origin: "local.serving", handle });
  const deliver = (signal = new AbortController().signal) =>
    handlers["serving-invoke"]({ key: "k", service: "jobs", payload: "" }, { from: "local.serving", signal });

  const first = deliver();
  const deadline = new AbortController();
  const repeated = deliver(deadline.signal).catch((thrown: unknown) => thrown);
  deadline.abort();
  const faults: unknown[] = [];
  const error = hidingExceptions((fault) => faults.push(fault))(await repeated, "serving-invoke", "r2");
  expect([error.code, faults]).toEqual(["deadline-exceeded", []]);

  reply.resolve("a");
  expect([await first, await deliver()]).toEqual([{ result: "61" }, { result: "61" }]);
  expect(handle).toHaveBeenCalledOnce();
});
