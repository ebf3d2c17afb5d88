/** Schema patterns follow ECMA-262 and match in linear time. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import * as grammar from "../../../shared/core/contract/grammar.ts";
import { schemaClosure, type SchemaClosure } from "../../../shared/endpoints/contract/schema/closure.ts";
import { compilePattern } from "../../../shared/endpoints/contract/schema/patterns.ts";
import { createValidators } from "../../../shared/endpoints/contract/schema/validators.ts";
import { zodSchema } from "../../../shared/endpoints/contract/schema/zod-schema.ts";
import { refusal } from "../../support/refusal.ts";

const refusedPattern = (source: string) => refusal(() => compilePattern(source)).code;
const native = (source: string, text: string) => new RegExp(source, "u").test(text);

describe("the same meaning as ECMA-262", () => {
  test.each([
    [".", ["a", "\n", "\r", "\u2028", "\u2029", "\u0085", "😀", ""]],
    ["^.$", ["😀", "ab", "\r"]],
    ["^\\s$", [" ", "\t", "\v", "\f", "\u00a0", "\ufeff", "\u2003", "\u200b", "\u180e", "\u3000", "x"]],
    ["^\\S$", [" ", "\v", "\u00a0", "\ufeff", "\u200b", "😀", "\u2028"]],
    ["^[\\s\\S]$", ["\n", "a", "😀"]],
    ["^[^\\s]$", ["\n", "a", "\u00a0"]],
    ["^[\\Sx ]$", [" ", "a", "\t"]],
    ["^\\w+$", ["aZ_9", "é", "ſ", "-"]],
    ["^\\W$", ["é", "a", "\u017f", "\u212a"]],
    ["^\\d$", ["1", "٣"]],
    ["\\bfoo\\b", ["a foo b", "afoo", "éfoo"]],
    ["a\\Bb", ["ab", "a b"]],
    ["^[\\b]$", ["\b", "b"]],
    ["^[[a:]$", ["[", "a", ":", "]"]],
    ["^[[:alpha:\\]]+$", ["[:]", "alpha", "z"]],
    ["^[]$", ["", "a"]],
    ["^[^]$", ["\n", "a", "", "ab"]],
    ["[]|a", ["a", "b"]],
    ["^\\u{1f600}$", ["😀", "\ud83d"]],
    ["^\\ud83d\\ude00$", ["😀"]],
    ["^[\\ud83d\\ude00-\\ud83d\\ude4f]$", ["😁", "\u{1f650}", "a"]],
    ["^\\u00410$", ["A0", "\u0041"]],
    ["^\\x410$", ["A0"]],
    ["^\\cJ$", ["\n", "J"]],
    ["^\\0$", ["\0", "0"]],
    ["^(?<year>\\d{4})-(?<month>\\d\\d)$", ["2026-01", "202-01"]],
    ["^a{02}$", ["aa", "a", "a{02}"]],
    ["^a{00,010}$", ["", "a".repeat(10), "a".repeat(11), "a{00,010}"]],
    ["^a{01,}[{02}]$", ["aa0", "a{", "0"]],
    ["^(?:a|b){2,3}?$", ["ab", "aba", "abab"]],
    ["^\\/\\.\\*\\(\\)\\[\\]\\{\\}\\|\\^\\$\\\\$", ["/.*()[]{}|^$\\"]],
    ["^[a\\-z]$", ["-", "m"]],
    ["^[-a]|[a-]$", ["-", "a", "b"]],
    ["^\\p{Lu}\\P{L}$", ["A1", "a1", "É-", "AA"]],
    ["^\\p{Letter}\\p{Script=Greek}$", ["éα", "1α", "aa"]],
    ["^(?!.*\\.\\.)(?=.*[)|]|x).+$", ["a..)", "a.)", "ax", "xa"]],
    ["^(?!^[-+.]*$)[+-]?0*\\d*\\.?\\d*$", ["1.5", "-.", "", "x"]],
    ["^$", ["", "a", "\n"]],
    ["a$", ["a\n", "ba"]],
    ["^b", ["a\nb", "b"]],
    ["", ["", "x"]],
    ["(a*)*b", ["aab", "c"]],
    ["^é+$", ["éé", "e\u0301"]],
  ])("PA.04: %j", (source, texts) => {
    const pattern = compilePattern(source);
    expect(texts.map((text) => [text, pattern.test(text)])).toEqual(texts.map((text) => [text, native(source, text)]));
  });

  const atoms = fc.oneof(
    fc.constantFrom(
      "a",
      "b",
      ".",
      "\\s",
      "\\S",
      "\\w",
      "\\W",
      "\\d",
      "\\b",
      "^",
      "$",
      "[ab]",
      "[^a]",
      "[\\s-]",
      "[]",
      "[^]",
    ),
    fc.constantFrom(
      "[^\\S]",
      "[[a]",
      "\\u0061",
      "\\u{1f600}",
      "😀",
      "[a-c😀]",
      "\\x62",
      "\\p{L}",
      "(?:)",
      "\\/",
      "\\n",
    ),
  );
  const quantified = (body: fc.Arbitrary<string>) =>
    fc
      .tuple(body, fc.constantFrom("", "", "*", "+", "?", "{2}", "{1,3}", "*?"))
      .map(([piece, many]) => (/^(?:\\b|\^|\$)$/.test(piece) ? piece : `${piece}${many}`));
  const sources = fc.letrec<{ whole: string; group: string; piece: string }>((tie) => ({
    piece: quantified(fc.oneof({ weight: 4, arbitrary: atoms }, { weight: 1, arbitrary: tie("group") })),
    group: tie("whole").map((whole) => `(?:${whole})`),
    whole: fc.oneof(
      { maxDepth: 3 },
      fc.array(quantified(atoms), { minLength: 1, maxLength: 3 }).map((pieces) => pieces.join("")),
      fc.array(tie("piece"), { minLength: 1, maxLength: 3 }).map((pieces) => pieces.join("")),
      fc.tuple(tie("whole"), tie("whole")).map(([a, b]) => `${a}|${b}`),
    ),
  })).whole;
  const texts = fc.string({
    unit: fc.constantFrom("a", "b", "c", " ", "\n", "\u2028", "\u00a0", "1", "_", "😀", "[", "/"),
    maxLength: 6,
  });

  test("PA.04: whatever is admitted matches what JavaScript matches", async () => {
    await fc.assert(
      fc.property(sources, fc.array(texts, { maxLength: 6 }), (source, tried) => {
        const pattern = compilePattern(source);
        for (const text of tried)
          expect([source, text, pattern.test(text)]).toEqual([source, text, native(source, text)]);
      }),
      { numRuns: 1500 },
    );
  });

  test("PA.04: accepts every pattern of the wire grammar", () => {
    const tokens = Object.values(grammar).filter((one) => one instanceof RegExp && one.flags === "");
    const stringTokens = tokens.filter((one): one is RegExp => one instanceof RegExp);
    expect(stringTokens.length).toBeGreaterThan(20);
    for (const { source } of stringTokens) expect(compilePattern(source).size).toBeLessThan(4000);
  });

  test("PA.04: accepts the patterns that Zod generates for formats", () => {
    const shapes = [
      z.email(),
      z.uuid(),
      z.ipv4(),
      z.base64(),
      z.base64url(),
      z.iso.datetime(),
      z.iso.date(),
      z.iso.time(),
    ];
    for (const shape of shapes) {
      expect(
        createValidators()
          .of(schemaClosure(zodSchema(shape)))
          .check(1),
      ).toHaveLength(1);
    }
    const uuid = createValidators().of(schemaClosure(zodSchema(z.uuid())));
    expect(uuid.check("0190d2f4-6f4e-7d7a-8c7d-9d1f1f1f1f1f")).toEqual([]);
    expect(uuid.check("0190d2f4-6f4e-7d7a-8c7d-9d1f1f1f1f1")).toHaveLength(1);
  });
});

describe("unsupported patterns", () => {
  test.each([
    ["lookahead", "(?=a)b"],
    ["negative lookahead after the start", "^a(?!.*\\.\\.)$"],
    ["lookahead in one alternative", "^(?=a)a|b"],
    ["lookbehind", "(?<=a)b"],
    ["negative lookbehind", "(?<!a)b"],
    ["a backreference", "(a)\\1"],
    ["a named backreference", "(?<n>a)\\k<n>"],
    ["an inline flag modifier", "(?i:a)"],
    ["an unknown Unicode property", "\\p{Klingon}"],
    ["a lone surrogate", "\\ud83d"],
    ["a repetition of more than 1000", "a{1001}"],
    ["a repetition of more than 1000 with a leading zero", "a{01001}"],
    ["a count that overflows an integer", "a{1,99999999999999999999}"],
    ["nested repetitions totalling more than 1000", "(?:a{100}){11}"],
    ["repetitions whose program is too large", "(?:[ab]{1,500}c){1}[0-9]{900}(?:x|yz){900}"],
    ["invalid syntax", "a)"],
    ["a bare bracket", "]"],
    ["a bare brace", "x{,3}"],
    ["a meaningless escape", "\\e"],
    ["flags from another regex dialect", "(?x)a"],
    ["quoting from another regex dialect", "\\Qa.b\\E"],
    ["an anchor from another regex dialect", "\\Ga"],
    ["a character class from another regex dialect", "\\C"],
    ["a possessive repetition", "a++"],
    ["an atomic group", "(?>a)"],
    ["a group that is not closed", "(a"],
  ])("PA.04: %s", (_, source) => {
    expect(refusedPattern(source)).toBe("contract-invalid");
    expect(refusal(() => createValidators().of(schemaClosure({ type: "string", pattern: source }))).code).toBe(
      "contract-invalid",
    );
    expect(
      refusal(() => createValidators().of(schemaClosure({ patternProperties: { [source]: { type: "null" } } }))).code,
    ).toBe("contract-invalid");
  });

  test("PA.04: limits a pattern to 1000 characters", () => {
    expect(compilePattern("a".repeat(1000)).test("a".repeat(1000))).toBe(true);
    expect(refusedPattern("a".repeat(1001))).toBe("contract-invalid");
  });

  test("PA.04: accepts a repetition count of 1000", () => {
    expect(compilePattern("^a{1000}$").test("a".repeat(1000))).toBe(true);
    expect(compilePattern("^a{0,1000}$").test("a".repeat(1001))).toBe(false);
  });
});

describe("catastrophic patterns", () => {
  const evil: readonly (readonly [string, string])[] = [
    ["^(a+)+$", `${"a".repeat(50_000)}!`],
    ["^(a|aa)+$", `${"a".repeat(50_000)}!`],
    ["^(a|a?)+$", `${"a".repeat(50_000)}!`],
    ["^(.*)*$", `${"x".repeat(50_000)}\n`],
    ["^(?:.*a){12}$", `${"a".repeat(20_000)}!`],
    ["^\\s*\\s*\\s*\\s*$", `${" ".repeat(50_000)}!`],
    [
      "^([a-zA-Z0-9])(([\\-.]|[_]+)?([a-zA-Z0-9]+))*(@){1}[a-z0-9]+[.]{1}(([a-z]{2,3})|([a-z]{2,3}[.]{1}[a-z]{2,3}))$",
      `${"a".repeat(20_000)}!`,
    ],
    ["(x+x+)+y", "x".repeat(50_000)],
    ["^(([a-z])+.)+[A-Z]([a-z])+$", "a".repeat(50_000)],
    ["(?:a?){100}a{100}", `${"a".repeat(99)}b`.repeat(20)],
  ];

  test.each(evil)("PA.04: %s terminates with the correct result", (source, text) => {
    // A backtracking engine would never finish on input of this size.
    expect(compilePattern(source).test(text)).toBe(false);
  });

  const patterned = (pattern: string): SchemaClosure => schemaClosure({ type: "string", pattern });

  test("PA.04: rejects a match up front if it could exceed the budget", () => {
    const small = createValidators().of(patterned("^[a-z]{1,900}$"));
    const { size } = compilePattern("^[a-z]{1,900}$");
    const longest = Math.floor(2_000_000 / size);
    expect(small.check("a".repeat(longest))).toHaveLength(1);
    const error = refusal(() => small.check("a".repeat(longest + 1)));
    expect([error.code, error.message]).toEqual(["contract-invalid", expect.stringContaining("work units")]);
  });

  test.each([
    ["^[a-z]{1,255}$", 3],
    ["^[a-z]+$", 5],
    ["a{20}", 21],
    ["^a*a{20}", 24],
    ["^a|b{20}", 23],
  ])("PA.04: %s is charged %i steps for each character", (source, steps) => {
    const pattern = compilePattern(source);
    expect(pattern.steps(1) - pattern.steps(0)).toBe(steps);
  });
});
