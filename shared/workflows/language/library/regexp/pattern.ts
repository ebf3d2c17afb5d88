/** Compiles a regular expression and searches with it, charging the run for each character that RE2 reads. */
import { RE2JS } from "re2js";
import { type Meter, SIZE } from "../../runtime/meter.ts";
import type { Work } from "../../runtime/work.ts";
import { characterClass } from "./characters.ts";
import { END_OF_TEXT, findMatch } from "./machine.ts";
import { type Group, parsePattern, startsWithCaret, translate } from "./syntax.ts";

/** Where a group matched, in UTF-16 code units. */
export type Span = readonly [start: number, end: number];
/** The whole match, and then each capturing group. */
export type Spans = [Span, ...(Span | undefined)[]];

/** RE2's constants. */
const AT = { lineStart: 1, lineEnd: 2, wordBoundary: 16, noWordBoundary: 32 };

const INSTRUCTION_BYTES = 256;

const isLineEnd = (code: number): boolean => code === 10 || code === 13 || code === 0x2028 || code === 0x2029;
const isAsciiWord = (code: number): boolean =>
  (code >= 48 && code <= 57) || (code >= 65 && code <= 90) || (code >= 97 && code <= 122) || code === 95;
/** With the flags `i` and `u`, the long s and the Kelvin sign count as "s" and "k". */
const isFoldedWord = (code: number): boolean => isAsciiWord(code) || code === 0x17f || code === 0x212a;

/**
 * What RE2's matcher reads. Its own input class always joins surrogate pairs, ends lines only at "\n" and cannot be
 * metered. Position 0 is a placeholder before `start`, because RE2 assumes that the text begins there.
 */
class Input {
  readonly #text: string;
  readonly #offset: number;
  readonly #meter: Meter;
  readonly #cost: number;
  readonly #isUnicode: boolean;
  readonly #isMultiline: boolean;
  readonly #isWord: (code: number) => boolean;

  constructor(text: string, start: number, flags: string, cost: number, meter: Meter) {
    this.#text = text;
    this.#offset = start - 1;
    this.#meter = meter;
    this.#cost = cost;
    this.#isUnicode = flags.includes("u");
    this.#isMultiline = flags.includes("m");
    this.#isWord = this.#isUnicode && flags.includes("i") ? isFoldedWord : isAsciiWord;
  }

  /** Returns a character times 8, plus its width. */
  step(position: number): number {
    const index = position + this.#offset;
    this.#meter.read(this.#cost);
    if (position === 0) return 1;
    if (index >= this.#text.length) return END_OF_TEXT;
    const code = this.#isUnicode ? (this.#text.codePointAt(index) as number) : this.#text.charCodeAt(index);
    return code * 8 + (code > 0xffff ? 2 : 1);
  }

  /** Returns the assertions that hold at a position. */
  context(position: number): number {
    const index = position + this.#offset;
    const before = index > 0 ? this.#text.charCodeAt(index - 1) : -1;
    const next = index < this.#text.length ? this.#text.charCodeAt(index) : -1;
    return (
      (before < 0 || (this.#isMultiline && isLineEnd(before)) ? AT.lineStart : 0) |
      (next < 0 || (this.#isMultiline && isLineEnd(next)) ? AT.lineEnd : 0) |
      (this.#isWord(before) === this.#isWord(next) ? AT.noWordBoundary : AT.wordBoundary)
    );
  }

  /** Returns the distance to the next place where a pattern that starts with fixed text could match, or -1. */
  index(prefix: string, position: number): number {
    const from = position + this.#offset;
    const found = this.#text.indexOf(prefix.charAt(0), from);
    this.#meter.read((found < 0 ? this.#text.length : found) - from);
    return found < 0 ? -1 : found - from;
  }
}

export class Pattern {
  readonly names: readonly (string | undefined)[];
  readonly #flags: string;
  readonly #groups: readonly Group[];
  readonly #compiled: RE2JS;
  readonly #isAnchored: boolean;
  /** The charge for one character, in bytes read. At worst, RE2 runs each instruction and copies its captures. */
  readonly #cost: number;

  constructor(source: string, flags: string, meter: Meter) {
    const syntax = parsePattern(source, flags);
    const classFlags = flags.replace(/[^isu]/g, "");
    const { pattern, groups } = translate(syntax, (text) => {
      const translated = cached(`${text}/${classFlags} class`, meter, () => characterClass(text, classFlags, meter));
      meter.allocate(translated.length * SIZE.element);
      return translated;
    });
    meter.allocate((syntax.tree.size + 16) * (INSTRUCTION_BYTES + groups.length * SIZE.element));
    meter.spend(syntax.tree.size + pattern.length / 8);
    this.names = syntax.names;
    this.#flags = flags;
    this.#groups = groups;
    this.#isAnchored = flags.includes("y") || (!flags.includes("m") && startsWithCaret(syntax.tree));
    // An anchored search starts at position 0, so it must first pass the placeholder.
    this.#compiled = RE2JS.compile(this.#isAnchored ? `(?s:.)${pattern}` : pattern);
    this.#cost = 16 + syntax.tree.size * (2 + groups.length / 8);
  }

  /** Returns the first match from `from` on, or with the flag `y` only a match at `from`. */
  *search(text: string, from: number, meter: Meter): Work<Spans | undefined> {
    yield;
    if (from > text.length) return undefined;
    meter.spend(1);
    const isInsidePair = this.#flags.includes("u") && (text.codePointAt(from - 1) ?? 0) > 0xffff;
    const start = isInsidePair ? from - 1 : from;
    const input = new Input(text, start, this.#flags, this.#cost, meter);
    const found = yield* findMatch(this.#compiled, this.#groups.length, input, this.#isAnchored, meter);
    return found ? this.#toSpans(found, start - 1) : undefined;
  }

  #toSpans(found: number[], offset: number): Spans {
    const all: (Span | undefined)[] = [];
    const spans = Array.from({ length: this.names.length + 1 }, (): Span | undefined => undefined);
    this.#groups.forEach(({ number, parent, isOptional }, index) => {
      const [start = -1, end = -1] = found.slice(index * 2 + 2, index * 2 + 4);
      const span: Span = [start + offset, end + offset];
      const outer = parent === undefined ? span : all[parent];
      const counts =
        start >= 0 && outer && outer[0] <= span[0] && span[1] <= outer[1] && !(isOptional && start === end);
      all.push(counts ? span : undefined);
      if (counts && number !== undefined) spans[number] = span;
    });
    return spans as Spans;
  }
}

/** Each run has its own cache, so that what it is charged does not depend on other runs. */
const caches = new WeakMap<Meter, Map<string, unknown>>();

function cached<T>(key: string, meter: Meter, create: () => T): T {
  const cache = caches.get(meter) ?? new Map<string, unknown>();
  caches.set(meter, cache);
  meter.read(key.length);
  if (!cache.has(key)) cache.set(key, create());
  return cache.get(key) as T;
}

/** Throws a `PatternError` if the pattern is invalid or refused. */
export const compilePattern = (source: string, flags: string, meter: Meter): Pattern =>
  cached(`${source}/${flags}/${flags.length}`, meter, () => {
    // A refused pattern is not cached, so checking it must cost something too.
    meter.spend(source.length);
    return new Pattern(source, flags, meter);
  });
