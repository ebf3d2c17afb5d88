/**
 * Finds the characters that one part of a pattern matches, such as `\s`, `[^a-z]` or `k` with the `i` flag, by letting
 * the host try that part on every character. The result is JavaScript's by construction.
 */
import { LRUCache } from "lru-cache";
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

/** Without one of these, a part matches either all astral characters or none. An example is `\p{L}`. */
const TELLS_ASTRALS_APART = /\\[upP]|[\ud800-\udbff]/;

/**
 * Shared by all runs, because a scan of the astral characters takes a tenth of a second, and each replay would repeat it.
 * A run is charged for the scan even if its result is here, so that the charge does not depend on other runs.
 */
const scanned = new LRUCache<string, string>({
  max: 1000,
  maxSize: 1024 * 1024,
  sizeCalculation: (translated, key) => translated.length + key.length,
});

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
  const scansAstrals = flags.includes("u") && TELLS_ASTRALS_APART.test(text);
  meter.spend(UNITS.basic + text.length);
  if (scansAstrals) meter.spend(UNITS.astral);
  const key = `${flags}/${text}`;
  const translated = scanned.get(key) ?? scanCharacters(text, flags, scansAstrals);
  scanned.set(key, translated);
  return translated;
}

function scanCharacters(text: string, flags: string, scansAstrals: boolean): string {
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
  for (const [first, last] of BASIC_BLOCKS) scan(first, last);
  if (scansAstrals) scan(FIRST_ASTRAL, LAST_ASTRAL);
  else if (flags.includes("u") && runs.test(String.fromCodePoint(FIRST_ASTRAL)))
    ranges.push([FIRST_ASTRAL, LAST_ASTRAL]);
  if (ranges.length === 0) return `[^${escape(0)}-${escape(LAST_ASTRAL)}]`;
  return `[${ranges.map(([first, last]) => `${escape(first)}-${escape(last)}`).join("")}]`;
}
