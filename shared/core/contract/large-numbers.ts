/**
 * Handles the numbers in JSON text that `JSON.parse` would round, such as 64-bit ids.
 *
 * If the text's author waits for a result, refuse such a number. Otherwise a refusal would lose the whole text, so keep
 * the number's digits as a string. The web console imports this file, so it must not use Node's modules.
 */
import { parseJson } from "./json.ts";

type Span = { readonly start: number; readonly end: number };

const codeOf = (character: string): number => character.charCodeAt(0);
const QUOTE = codeOf('"');
const BACKSLASH = codeOf("\\");
const MINUS = codeOf("-");
const PLUS = codeOf("+");
const POINT = codeOf(".");
const ZERO = codeOf("0");
const NINE = codeOf("9");
const SMALL_E = codeOf("e");
const CAPITAL_E = codeOf("E");
/** A number without an exponent that has no more characters than this is never too large. */
const SAFE_LENGTH = 15;
const INTEGER = /^-?\d+$/;

const utf8 = new TextDecoder();

const isDigit = (code: number): boolean => code >= ZERO && code <= NINE;

/** An integer counts as exact if it is written with the same digits again. A fraction is never expected to be. */
export function isExactNumber(number: string): boolean {
  const value = Number(number);
  return Number.isFinite(value) && (Number.isSafeInteger(value) || !INTEGER.test(number) || String(value) === number);
}

/** `from` must not be inside a string. It reads messages from any sender, and a regular expression would be much slower. */
function nextInexactNumber(text: string, from: number): Span | undefined {
  for (let index = from; index < text.length;) {
    const start = index;
    const first = text.charCodeAt(index);
    index += 1;
    if (first === QUOTE) index = endOfString(text, index);
    if (first !== MINUS && !isDigit(first)) continue;

    let hasExponent = false;
    for (; index < text.length; index += 1) {
      const code = text.charCodeAt(index);
      if (code === SMALL_E || code === CAPITAL_E) hasExponent = true;
      else if (!isDigit(code) && code !== POINT && code !== MINUS && code !== PLUS) break;
    }
    const mayBeTooLarge = hasExponent || index - start > SAFE_LENGTH;
    if (mayBeTooLarge && !isExactNumber(text.slice(start, index))) return { start, end: index };
  }
  return undefined;
}

/** Returns the position after the closing quote. */
function endOfString(text: string, start: number): number {
  let index = start;
  while (index < text.length && text.charCodeAt(index) !== QUOTE) index += text.charCodeAt(index) === BACKSLASH ? 2 : 1;
  return index + 1;
}

/** Returns the offset of the first number in valid JSON that is too large to read exactly. */
export function inexactNumberOffset(text: string): number | undefined {
  return nextInexactNumber(text, 0)?.start;
}

/** Puts quotes around each integer that is too large to read exactly. The text must not start inside a string. */
export function quoteLargeIntegers(text: string): string {
  let quoted = "";
  let copiedTo = 0;
  for (let found = nextInexactNumber(text, 0); found !== undefined; found = nextInexactNumber(text, found.end)) {
    const { start, end } = found;
    const number = text.slice(start, end);
    if (!INTEGER.test(number)) continue;
    quoted += `${text.slice(copiedTo, start)}"${number}"`;
    copiedTo = end;
  }
  return quoted + text.slice(copiedTo);
}

/** Like `parseJson`, but an integer that is too large to read exactly becomes a string of its digits. */
export function parseJsonKeepingDigits(data: Uint8Array | string): unknown {
  // Quotes could make invalid JSON valid, so the original is parsed first.
  const value = parseJson(data);
  if (value === undefined) return undefined;
  const text = typeof data === "string" ? data : utf8.decode(data);
  const quoted = quoteLargeIntegers(text);
  return quoted.length === text.length ? value : parseJson(quoted);
}
