import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { createCheckQueue } from "../../../../coding/manager/worktrees/check-queue.ts";

test("parallel checks run together, any other runs alone, and none overtakes it", async () => {
  const queue = createCheckQueue();
  const running = new Map<string, PromiseWithResolvers<void>>();
  const add = (name: string, isParallel: boolean, repository = "shop"): void => {
    const check = (): Promise<void> => {
      const end = Promise.withResolvers<void>();
      running.set(name, end);
      return end.promise.finally(() => running.delete(name));
    };
    void queue(repository, isParallel, check).catch(() => undefined);
  };
  const runningAfter = async (name?: string): Promise<string[]> => {
    running.get(name)?.reject(new Error("the check was cancelled"));
    await setImmediate();
    return [...running.keys()].toSorted();
  };
  add("a", true);
  add("b", true);
  add("alone", false);
  add("also alone", false);
  add("c", true);
  add("d", true);
  add("elsewhere", false, "blog");

  expect(await runningAfter()).toEqual(["a", "b", "elsewhere"]);
  expect(await runningAfter("elsewhere")).toEqual(["a", "b"]);
  expect(await runningAfter("b")).toEqual(["a"]);
  expect(await runningAfter("a")).toEqual(["alone"]);
  expect(await runningAfter("alone")).toEqual(["also alone"]);
  expect(await runningAfter("also alone")).toEqual(["c", "d"]);
  add("last", false);
  expect(await runningAfter("d")).toEqual(["c"]);
  expect(await runningAfter("c")).toEqual(["last"]);
});
