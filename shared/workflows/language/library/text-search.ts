/** Searches for plain text a part at a time. At worst, the host compares the whole pattern at every position. */
import type { Meter } from "../runtime/meter.ts";
import type { Work } from "../runtime/work.ts";

const COMPARISONS_PER_PART = 2 ** 23;

export const isLongSearch = (text: string, pattern: string): boolean =>
  text.length * pattern.length > COMPARISONS_PER_PART;

/** Like `text[method](pattern, from)`, for a position within the text. */
export function* findText(
  text: string,
  method: "indexOf" | "lastIndexOf",
  pattern: string,
  from: number,
  meter: Meter,
): Work<number> {
  if (!isLongSearch(text, pattern)) return text[method](pattern, from);
  const positions = Math.ceil(COMPARISONS_PER_PART / pattern.length);
  const last = text.length - pattern.length;
  const isForward = method === "indexOf";
  for (
    let at = isForward ? from : Math.min(from, last);
    at >= 0 && at <= last;
    at += isForward ? positions : -positions
  ) {
    const [start, end] = isForward ? [at, at + positions - 1] : [Math.max(0, at - positions + 1), at];
    const found = text.slice(start, end + pattern.length)[method](pattern);
    // The search was charged in advance. Eight comparisons count as a byte there too.
    meter.countWork((((found < 0 ? positions : Math.abs(start + found - at)) + 1) * pattern.length) / 8);
    yield;
    if (found >= 0) return start + found;
  }
  return -1;
}

export function* splitText(text: string, separator: string, limit: number, meter: Meter): Work<string[]> {
  if (separator === "") return text.split("", limit);
  const parts: string[] = [];
  for (let start = 0; start <= text.length && parts.length < limit;) {
    const found = yield* findText(text, "indexOf", separator, start, meter);
    const end = found < 0 ? text.length : found;
    parts.push(text.slice(start, end));
    start = end + separator.length;
    yield;
  }
  return parts;
}
