import { expect, test } from "vitest";
import { shareReads } from "../../../shared/core/async/shared-reads.ts";

test("callers that arrive during a read share the next one, even if that read fails", async () => {
  const reads = Array.from({ length: 3 }, () => Promise.withResolvers<string>());
  let count = 0;
  const read = shareReads(() => reads[count++].promise);
  const [first, second, third] = [read("key"), read("key"), read("key")];
  expect(count).toBe(1);

  reads[0].reject(new Error("lost"));
  reads[1].resolve("fresh");
  reads[2].resolve("later");

  await expect(first).rejects.toThrow("lost");
  expect([await second, await third, await read("key")]).toEqual(["fresh", "fresh", "later"]);
});
