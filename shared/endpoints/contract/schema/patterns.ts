/**
 * Matches schema patterns in linear time.
 *
 * Patterns are ECMA-262 with the `u` flag. JavaScript's engine can take exponential time on one like `^(a+)+$`, and
 * such patterns are hard to detect, so all patterns run on RE2. Backreferences, repetition counts over 1000 and
 * lookaround are rejected, except for lookahead directly after a leading `^`. Some syntax from other languages is
 * also accepted, such as a leading `(?i)` and RE2's names for Unicode properties.
 *
 * Invariants
 * 1. An accepted pattern keeps its ECMA-262 meaning. Syntax that RE2 reads differently is rewritten first: `.`, `\s`,
 *    `[` or `\b` in a class, code units, named groups and counts with leading zeros.
 * 2. A pattern's state cache is limited to `SchemaLimit.patternStates` bytes. Beyond that, matching continues uncached.
 */
import { RE2Set } from "re2js";
import { keepStart } from "../../../core/contract/shorten.ts";
import { SchemaLimit, contractInvalid } from "./limits.ts";
import { readPattern } from "./pattern-dialects.ts";
import { compileWork, repeatedInstructions } from "./pattern-cost.ts";
import { toRe2 } from "./re2-syntax.ts";

export type BoundedPattern = {
  test(text: string): boolean;
  /** Number of RE2 instructions, which bounds the steps per input character. */
  readonly size: number;
  /** The most steps that a text of this length can take. */
  steps(length: number): number;
  /** The work units (`meter.ts`) that compiling it took. */
  readonly work: number;
};

/** Throws `contract-invalid` if the pattern is malformed or cannot be matched within the limits. */
export function compilePattern(source: string): BoundedPattern {
  if (source.length > SchemaLimit.patternLength) {
    throw invalidPattern(source, `is longer than ${SchemaLimit.patternLength} characters`);
  }
  // Leading lookaheads become separate expressions (conditions), each of which must match or must not (`expected`).
  const { ignoreCase, conditions } = readPattern(source);
  const cacheBytes = Math.floor(SchemaLimit.patternStates / conditions.length);
  let size = 0;
  let repeated = 0;
  let work = 0;
  const tests = conditions.map(({ source: part, expected }) => {
    // JavaScript rejects some of RE2's property names, so this check replaces each with `L`. RE2 checks them later.
    if (!isValidSyntax(part.replace(/(\\[pP])\{[A-Za-z][\w=]*\}/g, "$1{L}"))) {
      throw invalidPattern(source, "is not a valid ECMA-262 regular expression");
    }
    const automaton = new RE2Set(RE2Set.UNANCHORED, 0, cacheBytes);
    try {
      automaton.add(`${ignoreCase ? "(?i)" : ""}${toRe2(part)}`);
      automaton.compile();
    } catch (thrown) {
      throw invalidPattern(source, "can't be matched in bounded time", thrown);
    }
    size += automaton.prog.numInst();
    if (size > SchemaLimit.patternProgram) throw invalidPattern(source, "has too many repetitions");
    repeated += repeatedInstructions(automaton.prog);
    work += compileWork(automaton.prog, part, ignoreCase);
    return (text: string) => automaton.match(text).length > 0 === expected;
  });
  return { size, work, steps: (length) => size + repeated * length, test: (text) => tests.every((test) => test(text)) };
}

/**
 * Whether every version of Cotal can run the pattern: it has no lookahead or syntax from other languages. This decides
 * which patterns a Zod schema publishes, so changing the answer changes the digests of registered contracts.
 */
export function isPortablePattern(source: string): boolean {
  const escapes = source.match(/\\[pP]\{[^}]*\}|\\./gs) ?? [];
  if (!isValidSyntax(source) || escapes.some((escape) => /^\\[pP](?!\{[A-Z][a-z]?\})/.test(escape))) return false;
  try {
    toRe2(source);
    compilePattern(source);
    return true;
  } catch {
    return false;
  }
}

/** The `u` flag makes the syntax strict. The expression is compiled but never executed. */
function isValidSyntax(source: string): boolean {
  try {
    new RegExp(source, "u");
    return true;
  } catch {
    return false;
  }
}

function invalidPattern(source: string, problem: string, cause?: unknown) {
  return contractInvalid(
    `the pattern ${JSON.stringify(keepStart(source, 80))} ${problem}`,
    "write it without lookaround, backreferences and repetitions of more than 1000",
    cause,
  );
}
