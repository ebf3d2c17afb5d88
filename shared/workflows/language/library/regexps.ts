/** `RegExp`, and the parts of the string methods that search with one. */
import { truncate } from "../diagnostics.ts";
import { after } from "../runtime/eventual.ts";
import {
  type Context,
  type Cursor,
  END,
  Instance,
  type Native,
  type Value,
  type ValueRecord,
  appendAll,
  created,
  fault,
  isOwned,
  recordOf,
  toText,
  unsupported,
} from "../runtime/values.ts";
import { type Work, paced } from "../runtime/work.ts";
import { createIterator } from "./iterators.ts";
import { type Methods, charged, defineType } from "./native.ts";
import { type Pattern, type Spans, compilePattern } from "./regexp/pattern.ts";
import { PatternError, parsePattern } from "./regexp/syntax.ts";

const FLAGS = new Map(
  Object.entries({
    hasIndices: "d",
    global: "g",
    ignoreCase: "i",
    multiline: "m",
    dotAll: "s",
    unicode: "u",
    unicodeSets: "v",
    sticky: "y",
  }),
);

export const SHARED_PATTERN = "a branch cannot change the `lastIndex` of a regular expression from outside it";
export const SHARED_PATTERN_FIX = "remove the flag `g` or `y`, or create the regular expression inside the branch";

export class RegExpValue extends Instance {
  readonly kind = "RegExp";
  readonly source: string;
  readonly flags: string;
  readonly pattern: Pattern;
  lastIndex = 0;

  constructor(source: string, flags: string, pattern: Pattern) {
    super();
    this.source = source;
    this.flags = flags;
    this.pattern = pattern;
  }

  override toPrimitive(): string {
    return `/${this.source}/${this.flags}`;
  }

  override property(name: string): Value {
    if (name === "source" || name === "flags" || name === "lastIndex") return this[name];
    const flag = FLAGS.get(name);
    return flag === undefined ? undefined : this.flags.includes(flag);
  }

  /** A branch may use a pattern from outside it as long as this stays the same, as it does for `replace` and `match`. */
  setLastIndex(index: number, context: Context): void {
    if (index === this.lastIndex) return;
    if (!isOwned(this, context)) throw unsupported("L2032", `${SHARED_PATTERN}; ${SHARED_PATTERN_FIX}`);
    this.lastIndex = index;
  }
}

function describeProblem(source: string, flags: string, thrown: unknown): string {
  if (!(thrown instanceof PatternError)) throw thrown;
  return `cannot use the regular expression /${truncate(source, 60)}/${truncate(flags, 10)}: ${thrown.message}`;
}

/** Returns why `createRegExp` would throw, if it would. */
export function regExpProblem(source: string, flags: string): string | undefined {
  try {
    parsePattern(source, flags);
    return undefined;
  } catch (thrown) {
    return describeProblem(source, flags, thrown);
  }
}

function isValidInJavaScript(source: string, flags: string): boolean {
  try {
    RegExp(source, flags);
    return true;
  } catch {
    return false;
  }
}

export function createRegExp(source: string, flags: string, context: Context): RegExpValue {
  let pattern: Pattern;
  try {
    pattern = compilePattern(source, flags, context.meter);
  } catch (thrown) {
    const problem = describeProblem(source, flags, thrown);
    throw (isValidInJavaScript(source, flags) ? unsupported : fault)("L4016", problem, "SyntaxError");
  }
  // The host escapes slashes and line ends in the source, and sorts the flags.
  const normal = new RegExp(source, flags);
  return created(new RegExpValue(charged(normal.source, context), normal.flags, pattern), context);
}

const construct: Native = ([source = "", flags], context) => {
  const original = source instanceof RegExpValue ? source : undefined;
  const newFlags = flags === undefined ? (original?.flags ?? "") : toText(flags, context);
  return createRegExp(original?.source ?? toText(source, context), newFlags, context);
};

export const REGEXP = defineType("RegExp", {
  call: (args, context) =>
    args[0] instanceof RegExpValue && args[1] === undefined ? args[0] : construct(args, context),
  construct,
  hasInstance: (value) => value instanceof RegExpValue,
});

/** The text of a match and of its groups. */
export type Match = {
  readonly index: number;
  readonly texts: [string, ...(string | undefined)[]];
  readonly groups: ValueRecord | undefined;
};

function toMatch(spans: Spans, { names }: Pattern, text: string, context: Context): Match {
  context.meter.allocateElements(spans.length);
  const texts = spans.map((span) => span && charged(text.slice(...span), context)) as Match["texts"];
  const named = names.flatMap((name, index) => (name === undefined ? [] : [[name, texts[index + 1]] as const]));
  return {
    index: spans[0][0],
    texts,
    groups: named.length > 0 ? recordOf(Object.fromEntries(named), context) : undefined,
  };
}

function toArray({ index, texts, groups }: Match, input: string, context: Context): Value[] {
  context.meter.allocateElements(3);
  return Object.assign(created([...texts], context), { index, input, groups });
}

const startOf = ({ lastIndex }: RegExpValue): number => Math.max(0, Math.trunc(lastIndex) || 0);

/** Searches once. With the flag `g` or `y`, it starts at `lastIndex` and updates it. */
function* searchOnce(self: RegExpValue, text: string, context: Context): Work<Spans | undefined> {
  const isStateful = /[gy]/.test(self.flags);
  const spans = yield* self.pattern.search(text, isStateful ? startOf(self) : 0, context.meter);
  if (isStateful) self.setLastIndex(spans?.[0][1] ?? 0, context);
  return spans;
}

function* exec(self: RegExpValue, text: string, context: Context): Work<Value> {
  const spans = yield* searchOnce(self, text, context);
  return spans ? toArray(toMatch(spans, self.pattern, text, context), text, context) : null;
}

const nextIndex = ({ flags }: RegExpValue, text: string, index: number): number =>
  index + (flags.includes("u") && (text.codePointAt(index) ?? 0) > 0xffff ? 2 : 1);

/** Returns a function that finds each match in turn. */
function matcher(self: RegExpValue, text: string, from: number): (context: Context) => Work<Match | undefined> {
  let position = from;
  return function* (context) {
    const spans = yield* self.pattern.search(text, position, context.meter);
    if (spans === undefined) return undefined;
    const [start, end] = spans[0];
    position = end > start ? end : nextIndex(self, text, end);
    return toMatch(spans, self.pattern, text, context);
  };
}

/** Returns every match if the pattern has the flag `g`, and otherwise at most one. */
export function* matchesOf(self: RegExpValue, text: string, context: Context): Work<Match[]> {
  if (!self.flags.includes("g")) {
    const spans = yield* searchOnce(self, text, context);
    return spans ? [toMatch(spans, self.pattern, text, context)] : [];
  }
  self.setLastIndex(0, context);
  const next = matcher(self, text, 0);
  const matches: Match[] = [];
  for (let match = yield* next(context); match; match = yield* next(context)) matches.push(match);
  return matches;
}

export function assertGlobal({ flags }: RegExpValue, method: string): void {
  if (!flags.includes("g")) throw fault("L4016", `${method} needs a regular expression with the flag g`);
}

export function* splitAt(self: RegExpValue, text: string, limit: number, context: Context): Work<Value[]> {
  const pattern = compilePattern(self.source, self.flags.replace("y", ""), context.meter);
  const parts = created<Value[]>([], context);
  if (text === "" && (yield* pattern.search(text, 0, context.meter))) return parts;
  context.meter.allocateString(text.length);
  let partStart = 0;
  for (let position = 0; position < text.length && parts.length < limit;) {
    const spans = yield* pattern.search(text, position, context.meter);
    if (spans === undefined || spans[0][0] === text.length) break;
    const [start, end] = spans[0];
    if (end === partStart) position = nextIndex(self, text, position);
    else {
      const captures = spans.slice(1).map((span) => span && charged(text.slice(...span), context));
      appendAll(parts, [text.slice(partStart, start), ...captures], context);
      partStart = position = end;
    }
  }
  appendAll(parts, [text.slice(partStart)], context);
  parts.length = Math.min(parts.length, limit);
  return parts;
}

const toRegExp = (value: Value, flags: string, context: Context): RegExpValue =>
  value instanceof RegExpValue
    ? value
    : createRegExp(value === undefined ? "" : toText(value, context), flags, context);

export const MATCHING_METHODS: Methods<string> = {
  match: (self, [pattern], context) => {
    const regExp = toRegExp(pattern, "", context);
    if (!regExp.flags.includes("g")) return paced(exec(regExp, self, context), context);
    return after(paced(matchesOf(regExp, self, context), context), (matches) =>
      matches.length > 0
        ? created(
            matches.map(({ texts }) => texts[0]),
            context,
          )
        : null,
    );
  },
  matchAll: (self, [pattern], context) => {
    const regExp = toRegExp(pattern, "g", context);
    assertGlobal(regExp, "matchAll");
    const next = matcher(regExp, self, startOf(regExp));
    const cursor: Cursor = (reader) =>
      after(paced(next(reader), reader), (match) => (match ? toArray(match, self, reader) : END));
    return createIterator(self, cursor, context);
  },
  search: (self, [pattern], context) =>
    after(
      paced(toRegExp(pattern, "", context).pattern.search(self, 0, context.meter), context),
      (spans) => spans?.[0][0] ?? -1,
    ),
};

export const REGEXP_METHODS: Methods<RegExpValue> = {
  exec: (self, [text], context) => paced(exec(self, toText(text, context), context), context),
  test: (self, [text], context) => after(paced(searchOnce(self, toText(text, context), context), context), Boolean),
  toString: (self: RegExpValue, _args: Value[], context: Context) => toText(self, context),
};

export function assignLastIndex(self: RegExpValue, value: Value, context: Context): void {
  if (typeof value !== "number") throw unsupported("L4016", "lastIndex must be a number");
  self.setLastIndex(value, context);
}
