/** Generates regular expressions, and checks that each is refused or gives the same results as in Node. */
import { deepStrictEqual } from "node:assert";
import { resolvePins } from "../../../shared/workflows/language/index.ts";
import { getMethod } from "../../../shared/workflows/language/library/members.ts";
import { createRegExp, regExpProblem } from "../../../shared/workflows/language/library/regexps.ts";
import { Meter } from "../../../shared/workflows/language/runtime/meter.ts";
import { type Context, type Fn, type Value, elementsOf } from "../../../shared/workflows/language/runtime/values.ts";
import { START } from "../../../shared/workflows/language/syntax/tree.ts";
import { type SeededRandom, seeded } from "../../support/random/seeded.ts";

const words = (text: string): string[] => text.split(" ");

const ATOMS = words(
  String.raw`a a a b b b c k S é 😀 . . \s \S \w \W \d \D [ab] [^a] [^] [] [a-z] [^\s] [\b] [😀b] \n \r \u212a \x61 \ud83d \cJ \0 \/ \. { ] \-`,
);
const ASSERTIONS = words(String.raw`^ $ \b \B`);
const QUANTIFIERS = words("* + ? ? *? +? ?? {2} {0} {1,} {0,2} {1,2}? {0,1}");
const CHARACTERS = [...words("a a a a b b b c A k K s ſ \u212a É 1 - { 😀 \ud83d \ude00 \n \r \u2028 \u00a0"), " "];
const TEMPLATES = words("<$&> [$1|$2|$3] $`$' $<g1>$<x>$< $01$10$0$$ $<$1>");

function generate(random: SeededRandom): string {
  let groups = 0;
  const some = (min: number, max: number, part: () => string): string[] =>
    Array.from({ length: random.int(min, max) }, part);
  const term = (depth: number): string => {
    if (random.chance(0.12)) return random.pick(ASSERTIONS);
    const opening = random.pick(["(", "(", "(?:", `(?<g${++groups}>`]);
    const atom = depth > 0 && random.chance(0.4) ? `${opening}${choice(depth - 1)})` : random.pick(ATOMS);
    return atom + (random.chance(0.45) ? random.pick(QUANTIFIERS) : "");
  };
  const choice = (depth: number): string =>
    some(1, 2, () => some(random.chance(0.1) ? 0 : 1, 2, () => term(depth)).join("")).join("|");
  return choice(random.int(0, 3));
}

/** Node's results have records without a prototype. */
const plain = (value: unknown): unknown =>
  typeof value === "object" && value !== null
    ? Object.entries(value).map(([key, member]) => [key, plain(member)])
    : value;

type Call = (self, method: string, ...args: unknown[]) => unknown;

function observe(pattern, text: string, start: number, template: string, call: Call): unknown {
  const withIndex = (self: unknown, method: string, ...args: unknown[]): unknown => {
    pattern.lastIndex = start;
    return [method, plain(call(self, method, ...args)), pattern.lastIndex];
  };
  return [
    withIndex(pattern, "exec", text),
    withIndex(text, "match", pattern),
    withIndex(text, "search", pattern),
    withIndex(text, "split", pattern),
    withIndex(text, "replace", pattern, template),
    pattern.flags.includes("g") && withIndex(text, "matchAll", pattern),
  ];
}

/** Returns how many patterns were accepted. */
export function assertPatternsMatchNode(count: number, seed: number): number {
  const random = seeded(seed);
  const meter = new Meter(resolvePins("run", 0, { stepBudget: Infinity, yieldEvery: Infinity }));
  // One run shares its character classes, so its memory limit must not apply.
  meter.allocate = () => undefined;
  const context: Context = { meter, depth: 0, calls: 0, at: START, standard: false, legacy: false, revision: 2 };
  const inEngine: Call = (self, method, ...args) => {
    const result = (getMethod(self, method, context) as Fn).call(args as Value[], context) as Value;
    return method === "matchAll" ? elementsOf(result, context) : result;
  };
  const inNode: Call = (self, method, ...args) =>
    method === "matchAll" ? [...self[method](...args)] : self[method](...args);
  let accepted = 0;
  for (let index = 0; index < count; index += 1) {
    const source = generate(random);
    const flags = words("g i m s u y")
      .filter((flag) => random.chance(flag === "y" ? 0.1 : 0.4))
      .join("");
    if (regExpProblem(source, flags) !== undefined) continue;
    accepted += 1;
    for (let sample = 0; sample < 6; sample += 1) {
      const text = Array.from({ length: random.int(0, 7) }, () => random.pick(CHARACTERS)).join("");
      const [start, template] = [random.pick([0, 0, 1, 3]), random.pick(TEMPLATES)];
      // With the flag u, Node departs from the standard: it finds empty matches inside a surrogate pair.
      if (flags.includes("u") && /[^\0-\uffff]/u.test(text) && (start > 0 || source.includes("\\B"))) continue;
      try {
        deepStrictEqual(
          observe(createRegExp(source, flags, context), text, start, template, inEngine),
          observe(new RegExp(source, flags), text, start, template, inNode),
        );
      } catch (cause) {
        throw new Error(`/${source}/${flags} differs from Node for ${JSON.stringify([text, start, template])}`, {
          cause,
        });
      }
    }
  }
  return accepted;
}
