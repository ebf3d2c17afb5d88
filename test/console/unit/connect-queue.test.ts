/** How sign-ins share the console's connecting slots. */
import { expect, test } from "vitest";
import { createConnectQueue } from "../../../console/server/connect-queue.ts";

const connect = (): Promise<string> => Promise.resolve("connected");

test("a source that fills its queue blocks only itself, and only until its attempts fail", async () => {
  const [queue, stalled] = [createConnectQueue(), Promise.withResolvers<void>()];
  const fail = (): Promise<never> => stalled.promise.then(() => Promise.reject(new Error("denied")));
  const attempts = Promise.allSettled(Array.from({ length: 32 }, () => queue("noisy", fail)));
  await expect(queue("noisy", connect)).rejects.toMatchObject({ code: "resource-exhausted" });
  expect(await queue("quiet", connect)).toBe("connected");
  stalled.resolve();
  await attempts;
  expect(await queue("noisy", connect)).toBe("connected");
});

test("when every slot is taken, a new source goes ahead of the others' backlog", async () => {
  const queue = createConnectQueue();
  const order: string[] = [];
  const sources = [...Array.from({ length: 100 }, (_, n) => `noisy ${n % 4}`), "quiet"];
  await Promise.all(sources.map((source) => queue(source, async () => order.push(source))));
  expect(order.indexOf("quiet")).toBe(16);
});
