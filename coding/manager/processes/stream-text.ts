/** Reads the output of Git or another program while it runs, so that the manager never holds all of a large diff. */
import type { GitOptions } from "./git.ts";

/** Starts the process. It must pass `options` on to `Git.run` or `Git.program`. */
export type Producer = (options: Pick<GitOptions, "onStdout" | "signal">) => Promise<unknown>;

const ENOUGH = Symbol("enough");

/** Stops the process once `onText` returns `enough` or throws. The decoder drops a leading byte order mark. */
async function streamText(produce: Producer, onText: (text: string) => "more" | "enough"): Promise<void> {
  const decoder = new TextDecoder();
  const stop = new AbortController();
  const pass = (text: string): void => {
    try {
      if (!stop.signal.aborted && onText(text) === "enough") stop.abort(ENOUGH);
    } catch (thrown) {
      stop.abort(thrown);
    }
  };
  try {
    await produce({ signal: stop.signal, onStdout: (chunk) => pass(decoder.decode(chunk, { stream: true })) });
    pass(decoder.decode());
    stop.signal.throwIfAborted();
  } catch (thrown) {
    if (thrown !== ENOUGH) throw thrown;
  }
}

/** Returns what `slice(start, end)` of the complete output would. */
export async function readTextRange(produce: Producer, start: number, end: number): Promise<string> {
  let position = 0;
  let range = "";
  await streamText(produce, (text) => {
    range += text.slice(Math.max(0, start - position), end - position);
    position += text.length;
    return position < end ? "more" : "enough";
  });
  return range;
}

/** Passes on each line without its line break. */
export async function forEachLine(produce: Producer, onLine: (line: string) => void): Promise<void> {
  let unfinished = "";
  await streamText(produce, (text) => {
    const lines = text.split("\n");
    lines[0] = unfinished + (lines[0] ?? "");
    unfinished = lines.pop() ?? "";
    for (const line of lines) onLine(line);
    return "more";
  });
  if (unfinished !== "") onLine(unfinished);
}
