import * as fc from "fast-check";
import { expect, test } from "vitest";
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";

test.each([
  ["abc", 3, "abc", "abc"],
  ["abcd", 3, "abc…", "…bcd"],
  ["abcd", 2.5, "ab…", "…cd"],
  ["abcd", 0, "…", "…"],
  ["abcd", -1, "…", "…"],
  ["abcd", Infinity, "abcd", "abcd"],
  ["", 0, "", ""],
  ["😀😁😂", 4, "😀😁…", "…😁😂"],
  ["😀😁😂", 3, "😀…", "…😂"],
  ["a\ud83d", 2, "a\ufffd", "a\ufffd"],
  ["\ude00ab\ud83d", 2, "\ufffda…", "…b\ufffd"],
])("%j within %d units", (text, maxLength, start, end) => {
  expect(keepStart(text, maxLength, "…")).toBe(start);
  expect(keepEnd(text, maxLength, "…")).toBe(end);
});

test("as many whole characters as fit are kept", async () => {
  const characters = fc.array(fc.constantFrom("a", "é", "研", "😀", "\n"));
  await fc.assert(
    fc.property(characters, fc.nat(20), (all, maxLength) => {
      const counts = Array.from({ length: all.length + 1 }, (_, count) => count);
      const fits = (part: string): boolean => part.length <= maxLength;
      const starts = counts.map((count) => all.slice(0, count).join(""));
      const ends = counts.map((count) => all.slice(count).join(""));
      expect(keepStart(all.join(""), maxLength)).toBe(starts.findLast(fits));
      expect(keepEnd(all.join(""), maxLength)).toBe(ends.find(fits));
    }),
  );
});
