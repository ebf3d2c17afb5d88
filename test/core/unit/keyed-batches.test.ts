import { afterEach, expect, test, vi } from "vitest";
import { createKeyedBatches } from "../../../shared/core/async/keyed-batches.ts";

afterEach(() => void vi.useRealTimers());

function recording() {
  vi.useFakeTimers();
  const runs: string[] = [];
  const batches = createKeyedBatches(async (items: readonly string[]) => {
    runs.push(items.join(""));
    await new Promise((resolve) => setTimeout(resolve, 10));
    if (items.includes("!")) throw new Error("failed");
    return items.map((item) => item.toUpperCase());
  });
  return { runs, ...batches };
}

test("items that arrive during their key's run share the next one, even if that run fails", async () => {
  const { runs, add } = recording();
  const failed = add("one", "!").catch(String);
  await vi.advanceTimersByTimeAsync(1);
  const results = Promise.all([add("one", "a"), add("two", "b"), add("one", "c")]);
  await vi.runAllTimersAsync();
  expect([runs, await failed, await results]).toEqual([["!", "b", "ac"], "Error: failed", ["A", "B", "C"]]);
});

test("a delayed item goes with the next item, at the end of its delay, or at a flush", async () => {
  const { runs, add, flush } = recording();
  void Promise.all([add("joined", "a", 100), add("late", "b", 100), add("flushed", "c", 1000)]);
  await vi.advanceTimersByTimeAsync(50);
  void add("joined", "d");
  await vi.advanceTimersByTimeAsync(0);
  expect(runs).toEqual(["ad"]);
  await vi.advanceTimersByTimeAsync(50);
  expect(runs).toEqual(["ad", "b"]);
  await Promise.all([flush(), vi.advanceTimersByTimeAsync(10)]);
  expect(runs).toEqual(["ad", "b", "c"]);
});
