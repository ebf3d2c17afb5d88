/**
 * Finds the characters that one part of a pattern matches, such as `\s`, `[^a-z]` or `k` with the `i` flag, by letting
 * the host try that part on every character. The result is JavaScript's by construction.
 */
import type { Meter } from "../../runtime/meter.ts";

const FIRST_ASTRAL = 0x10000;
const LAST_ASTRAL = 0x10ffff;
/** The two halves of surrogate pairs are in separate blocks, so that they form no pair. */
const BASIC_BLOCKS = [
  [0, 0xdbff],
  [0xdc00, 0xffff],
] as const;

/** What a scan costs in the run's computation budget. */
const UNITS = { basic: 200, astral: 10_000 };

const blockTexts = new Map<number, string>();

function textOf(first: number, last: number): string {
  let text = blockTexts.get(first);
  if (text === undefined) {
    text = "";
    for (let start = first; start <= last; start += 1024) {
      text += String.fromCodePoint(...Array.from({ length: 1024 }, (_item, offset) => start + offset));
    }
    blockTexts.set(first, text);
  }
  return text;
}

const escape = (code: number): string => `\\x{${code.toString(16)}}`;

/** Returns an RE2 class. `flags` may contain `i`, `s` and `u`. */
export function characterClass(text: string, flags: string, meter: Meter): string {
  if (text.length === 1 && text !== "." && !flags.includes("i")) return escape(text.charCodeAt(0));
  const runs = new RegExp(`(?:${text}){1,4096}`, `g${flags}`);
  const ranges: [first: number, last: number][] = [];
  const scan = (first: number, last: number): void => {
    const width = first < FIRST_ASTRAL ? 1 : 2;
    for (const { index, 0: run } of textOf(first, last).matchAll(runs)) {
      const [start, end] = [first + index / width, first + (index + run.length) / width - 1];
      const previous = ranges.at(-1);
      if (previous?.[1] === start - 1) previous[1] = end;
      else ranges.push([start, end]);
    }
  };
  meter.spend(UNITS.basic + text.length);
  for (const [first, last] of BASIC_BLOCKS) scan(first, last);
  if (flags.includes("u")) {
    // Anything else matches either all astral characters or none.
    if (/\\[upP]|[\ud800-\udbff]/.test(text)) {
      meter.spend(UNITS.astral);
      scan(FIRST_ASTRAL, LAST_ASTRAL);
    } else if (runs.test(String.fromCodePoint(FIRST_ASTRAL))) ranges.push([FIRST_ASTRAL, LAST_ASTRAL]);
  }
  if (ranges.length === 0) return `[^${escape(0)}-${escape(LAST_ASTRAL)}]`;
  return `[${ranges.map(([first, last]) => `${escape(first)}-${escape(last)}`).join("")}]`;
}
