import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { inParallel } from "../../../shared/backup/parallel.ts";

test("waits for running tasks when the source of tasks fails", async () => {
  let isFinished = false;
  async function* tasks() {
    yield async () => {
      await sleep(10);
      isFinished = true;
    };
    throw new Error("unreadable");
  }
  await expect(inParallel(tasks())).rejects.toThrow("unreadable");
  expect(isFinished).toBe(true);
});
