import type { Readable } from "node:stream";

/**
 * Yields the lines of a UTF-8 stream. Use it instead of `node:readline` for JSON Lines: `readline` also
 * splits at U+2028 and U+2029, which `JSON.stringify` does not escape.
 */
export async function* splitLines(input: Readable): AsyncGenerator<string> {
  let partial = "";
  for await (const chunk of input.setEncoding("utf8") as AsyncIterable<string>) {
    const [first = "", ...others] = chunk.split("\n");
    const lines = [partial + first, ...others];
    partial = lines.pop() ?? "";
    yield* lines;
  }
  if (partial !== "") yield partial;
}
