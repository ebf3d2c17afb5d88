/** Holds the end of the output of the tests that are running, for people who watch them. */
import { OutputTail } from "../processes/output.ts";

const KEPT_BYTES = 4000;

/** By the path of the checkout. */
const running = new Map<string, OutputTail>();

/** Runs the tests of a checkout. Until they end, `liveOutputOf` returns what they pass to `onOutput`. */
export async function showingOutput<T>(
  path: string,
  run: (onOutput: (chunk: Buffer) => void) => Promise<T>,
): Promise<T> {
  const tail = new OutputTail(KEPT_BYTES);
  running.set(path, tail);
  try {
    return await run((chunk) => tail.add(chunk));
  } finally {
    running.delete(path);
  }
}

/** Returns undefined if no tests are running in the checkout. */
export const liveOutputOf = (path: string): string | undefined => running.get(path)?.text();
