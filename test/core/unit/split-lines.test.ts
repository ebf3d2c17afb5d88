import { Readable } from "node:stream";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { splitLines } from "../../../shared/core/async/split-lines.ts";

const linesOf = (chunks: readonly Buffer[]) =>
  Readable.from(splitLines(Readable.from(chunks, { objectMode: false }))).toArray();

test("returns the same lines wherever the chunks end, and splits only at a line feed", async () => {
  const line = fc.string({ unit: fc.constantFrom("a", "é", "😀", "\u2028", "\u2029", "\r", "\u0085") });
  await fc.assert(
    fc.asyncProperty(fc.array(line), fc.integer({ min: 1, max: 20 }), async (lines, size) => {
      const bytes = Buffer.from(lines.map((text) => `${text}\n`).join(""));
      const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, n) =>
        bytes.subarray(n * size, (n + 1) * size),
      );
      expect(await linesOf(chunks)).toEqual(lines);
    }),
  );
});

test("returns a last line that has no line feed", async () => {
  expect(await linesOf([Buffer.from("a\nb")])).toEqual(["a", "b"]);
});
