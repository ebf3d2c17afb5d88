/** Prints one note if an operation is slow, so that the command does not appear to hang. */
import type { Output } from "./output.ts";

const DELAY_MS = 1500;

export async function withProgressNotice<T>(out: Output, text: string, run: () => Promise<T>): Promise<T> {
  const timer = setTimeout(() => out.note(text), DELAY_MS);
  try {
    return await run();
  } finally {
    clearTimeout(timer);
  }
}
