import { expect, test, vi } from "vitest";
import { eachPage } from "../../../shared/core/async/each-page.ts";

const listing = (...cursors) => vi.fn<(at: object) => Promise<object>>(async () => ({ cursor: cursors.shift() }));
const stuck = () => new Error("stuck");

test("passes each page's cursor to the next read, including 0", async () => {
  const read = listing(0, 7);
  expect(await Array.fromAsync(eachPage(read, stuck))).toEqual([{ cursor: 0 }, { cursor: 7 }, {}]);
  expect(read.mock.calls).toStrictEqual([[{}], [{ cursor: 0 }], [{ cursor: 7 }]]);
});

test("does not read ahead", async () => {
  const read = listing(1, 2);
  await eachPage(read).next();
  expect(read).toHaveBeenCalledOnce();
});

test.each([5, 4])("cursor %d after 5 is an error only with stuckError", async (cursor) => {
  await expect(Array.fromAsync(eachPage(listing(5, cursor), stuck))).rejects.toThrow("stuck");
  expect(await Array.fromAsync(eachPage(listing(5, cursor)))).toHaveLength(3);
});
