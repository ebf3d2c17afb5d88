/**
 * Translates an ECMA-262 regular expression (flag `u`) to RE2 syntax. The input must already be syntactically valid.
 *
 * At each position the first matching rule rewrites the token. Text that matches no rule means the same in both.
 */
import { propertyName } from "./pattern-dialects.ts";

/** Whether a rule applies inside a character class, outside one, or both. */
type Where = "in" | "out" | "both";
type Rewrite = (token: string, inClass: boolean) => string;
type Rule = readonly [where: Where, piece: RegExp, rewrite: Rewrite];

const SPACES = "\\t-\\r \\x{a0}\\x{1680}\\x{2000}-\\x{200a}\\x{2028}\\x{2029}\\x{202f}\\x{205f}\\x{3000}\\x{feff}";
const NON_SPACES =
  "\\x00-\\x08\\x0e-\\x1f!-\\x{9f}\\x{a1}-\\x{167f}\\x{1681}-\\x{1fff}\\x{200b}-\\x{2027}\\x{202a}-\\x{202e}" +
  "\\x{2030}-\\x{205e}\\x{2060}-\\x{2fff}\\x{3001}-\\x{fefe}\\x{ff00}-\\x{10ffff}";

const codePoint = (point: number) => `\\x{${point.toString(16)}}`;
const fromHex = (digits: string) => codePoint(Number.parseInt(digits, 16));
const unchanged: Rewrite = (token) => token;
const classOf =
  (members: string): Rewrite =>
  (_, inClass) =>
    inClass ? members : `[${members}]`;

function reject(reason: string): Rewrite {
  return (token) => {
    throw new SyntaxError(`${token}: ${reason}`);
  };
}

const RULES: readonly Rule[] = [
  // `[]` matches nothing and `[^]` matches anything. RE2 would read the `]` as a class member.
  ["out", /\[\]/y, () => "[^\\x00-\\x{10ffff}]"],
  ["out", /\[\^\]/y, () => "[\\x00-\\x{10ffff}]"],
  ["out", /\./y, () => "[^\\n\\r\\x{2028}\\x{2029}]"],
  ["out", /\(\?:/y, unchanged],
  ["out", /\(\?<[^=!>]+>/y, () => "(?:"],
  ["out", /\(\?/y, reject("lookaround and inline flags are not supported")],
  // RE2 reads a count with a leading zero, such as `{02}`, as literal text.
  ["out", /\{\d+(?:,\d*)?\}/y, (token) => token.replace(/\b0+(?=\d)/g, "")],
  ["in", /\[/y, () => "\\["],
  ["in", /\\b/y, () => "\\x08"],

  ["both", /\\u\{[0-9a-fA-F]+\}/y, (token) => fromHex(token.slice(3, -1))],
  [
    "both",
    /\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}/y,
    (token) => codePoint((JSON.parse(`"${token}"`) as string).codePointAt(0) ?? 0),
  ],
  ["both", /\\u[dD][89a-fA-F][0-9a-fA-F]{2}/y, reject("lone surrogates are not supported")],
  ["both", /\\u[0-9a-fA-F]{4}/y, (token) => fromHex(token.slice(2))],
  ["both", /\\x[0-9a-fA-F]{2}/y, (token) => fromHex(token.slice(2))],
  ["both", /\\c[A-Za-z]/y, (token) => codePoint(token.charCodeAt(2) % 32)],
  ["both", /\\0/y, () => "\\x00"],
  ["both", /\\s/y, classOf(SPACES)],
  ["both", /\\S/y, classOf(NON_SPACES)],
  ["both", /\\[pP]\{[\w=]+\}/y, (token) => `${token.slice(0, 2)}{${propertyName(token.slice(3, -1))}}`],
  ["both", /\\[k1-9]/y, reject("backreferences are not supported")],
  ["both", /\\./y, unchanged],
];

/** Throws if the pattern has no RE2 equivalent. */
export function toRe2(source: string): string {
  let translated = "";
  let inClass = false;
  let index = 0;
  while (index < source.length) {
    const match = matchRule(source, index, inClass);
    const token = match?.[0] ?? String.fromCodePoint(source.codePointAt(index) ?? 0);
    if (match === undefined && token === (inClass ? "]" : "[")) inClass = !inClass;
    translated += match === undefined ? token : match[1](token, inClass);
    index += token.length;
  }
  return translated === "" ? "(?:)" : translated;
}

function matchRule(source: string, index: number, inClass: boolean): readonly [string, Rewrite] | undefined {
  for (const [where, pattern, rewrite] of RULES) {
    if (where === (inClass ? "out" : "in")) continue;
    pattern.lastIndex = index;
    const token = pattern.exec(source)?.[0];
    if (token !== undefined) return [token, rewrite];
  }
  return undefined;
}
