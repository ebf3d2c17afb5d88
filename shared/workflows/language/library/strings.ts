/** `String` and the methods of strings. A result that could be huge is checked against the limits before it is built. */
import { LIMITS } from "../limits.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import {
  type Context,
  Fn,
  Instance,
  type Native,
  type Primitive,
  type Value,
  type ValueRecord,
  arrayText,
  callbackOf,
  created,
  errorTypeOf,
  fault,
  fieldOrMethod,
  hasOwnConversion,
  isExtended,
  isPrimitive,
  isRecord,
  joining,
  primitive,
  toNumber,
  toText,
  unsupported,
} from "../runtime/values.ts";
import { type Work, awaited, paced } from "../runtime/work.ts";
import { LOCALE_UNITS, withLocale } from "./locale.ts";
import {
  type Hint,
  type Method,
  type Methods,
  callHost,
  charged,
  defineType,
  fromHost,
  tableOf,
  toFunction,
} from "./native.ts";
import { MATCHING_METHODS, type Match, RegExpValue, assertGlobal, matchesOf, splitAt } from "./regexps.ts";
import { findText, isLongSearch, splitText } from "./text-search.ts";

type NativeMethods = Record<string, (...args: Primitive[]) => Primitive>;

/** Calls JavaScript's method of that name. It receives only primitives, and none of these takes more than two. */
function native(name: string, ...hints: Hint[]): Method<string> {
  return (self, args, context) => {
    if (args[0] instanceof RegExpValue) {
      const raise = /^includes$|With$/.test(name) ? fault : unsupported;
      throw raise("L4016", `${name} does not take a regular expression; use \`test\``);
    }
    const [first, second] = [primitive(args[0], context, hints[0]), primitive(args[1], context, hints[1])];
    return charged(
      callHost(name, () => (self as unknown as NativeMethods)[name]?.(first, second)),
      context,
    );
  };
}

/** Accounts for the worst case of a search, which compares the pattern at every position. */
function chargeSearch(text: string, pattern: string, context: Context): void {
  context.meter.read(text.length + (Math.max(0, text.length - pattern.length) * pattern.length) / 8);
}

/** A method that reads the whole string, possibly in search of its first argument. */
function scanning(name: string): Method<string> {
  const method = native(name, "string");
  return (self, args, context) => {
    chargeSearch(self, toText(args[0] ?? "", context), context);
    return method(self, args, context);
  };
}

function searching(name: string): Method<string> {
  const whole = scanning(name);
  const method = name === "lastIndexOf" ? name : "indexOf";
  return (self, args, context) => {
    const [pattern, position] = args;
    if (typeof pattern !== "string" || !isLongSearch(self, pattern)) return whole(self, args, context);
    // `whole` also charges twice for reading the pattern.
    chargeSearch(self, toText(toText(pattern, context), context), context);
    const wanted = Math.trunc(toNumber(position, context));
    const from = Number.isNaN(wanted) && method === "lastIndexOf" ? Infinity : Math.max(0, wanted || 0);
    const found = paced(findText(self, method, pattern, from, context.meter), context);
    return after(found, (index) => (name === "includes" ? index >= 0 : index));
  };
}

function growing(name: string, resultLength: (self: string, count: number) => number): Method<string> {
  const method = native(name, "number", "string");
  return (self, args, context) => {
    const length = resultLength(self, toNumber(args[0], context));
    // Above the limit, `allocateString` throws. An infinite length is left to the method's own range error.
    if (length > LIMITS.stringLength && length !== Infinity) context.meter.allocateString(length);
    return method(self, args, context);
  };
}

function split(self: string, [separator, limit = -1]: Value[], context: Context): Eventual<Value> {
  // As in JavaScript, the limit is an unsigned 32-bit number, so -1 means no limit.
  const count = Math.min(toNumber(limit, context) >>> 0, LIMITS.arrayLength + 1);
  if (separator === undefined) return created([self].slice(0, count), context);
  if (separator instanceof RegExpValue) return paced(splitAt(separator, self, count, context), context);
  const pattern = toText(separator, context);
  chargeSearch(self, pattern, context);
  context.meter.allocateString(self.length);
  return after(paced(splitText(self, pattern, count, context.meter), context), (parts) => created(parts, context));
}

/** Returns what a reference such as `$&`, `$1` or `$<name>` stands for. */
function resolve(reference: string, { index, texts, groups }: Match, text: string): Value {
  if (reference === "$$") return "$";
  if (reference === "$&") return texts[0];
  if (reference === "$`") return text.slice(0, index);
  if (reference === "$'") return text.slice(index + texts[0].length);
  const name = reference.slice(2, -1);
  if (groups && reference.startsWith("$<")) return Object.hasOwn(groups, name) ? groups[name] : "";
  // If there is no group 12, then `$12` is group 1 and a "2".
  const digits = Number(reference.slice(1)) < texts.length ? reference.slice(1) : reference.slice(1, 2);
  if (Number(digits) === 0 || Number(digits) >= texts.length) return reference;
  return (texts[Number(digits)] ?? "") + reference.slice(1 + digits.length);
}

function* expand(template: string, match: Match, text: string, context: Context): Work<string> {
  if (!template.includes("$")) return template;
  // Each `$<` without an end is searched to the end of the template.
  if (match.groups) context.meter.read(template.length * (template.split("$<").length - 1));
  const numbered = match.texts.length > 1 ? /(\$(?:[$&`']|\d\d?))/ : /(\$[$&`'])/;
  const parts = template.split(match.groups ? /(\$(?:[$&`']|\d\d?|<[^>]*>))/ : numbered);
  return yield* joining(
    parts.map((part, index) => (index % 2 === 0 ? part : resolve(part, match, text))),
    "",
    context,
  );
}

function* replace(self: string, [search, replacement]: Value[], all: boolean, context: Context): Work<string> {
  if (context.standard) primitive(replacement, context);
  const { meter } = context;
  const parts: string[] = [];
  let end = 0;
  function* replaceMatch(match: Match): Work<void> {
    const { index, texts, groups } = match;
    meter.allocateElements(2);
    const value =
      replacement instanceof Fn
        ? yield* awaited(callbackOf(replacement)([...texts, index, self, ...(groups ? [groups] : [])], context))
        : yield* expand(toText(replacement, context), match, self, context);
    parts.push(self.slice(end, index), toText(value, context));
    end = index + texts[0].length;
    yield;
  }
  if (search instanceof RegExpValue) {
    if (all) assertGlobal(search, "replaceAll");
    for (const match of yield* matchesOf(search, self, context)) yield* replaceMatch(match);
  } else {
    const pattern = toText(search, context);
    chargeSearch(self, pattern, context);
    for (let count = 0; count <= (all ? self.length : 0); count += 1) {
      const index = pattern === "" ? count : yield* findText(self, "indexOf", pattern, end, meter);
      if (index < 0) break;
      yield* replaceMatch({ index, texts: [pattern], groups: undefined });
    }
  }
  parts.push(self.slice(end));
  return yield* joining(parts, "", context);
}

/** The methods of the standard language. */
export const STRING_METHODS = {
  ...tableOf("trim trimStart trimEnd", scanning),
  ...tableOf("includes indexOf lastIndexOf", searching),
  ...tableOf("toLowerCase toUpperCase slice substring at charAt", native),
  ...tableOf("startsWith endsWith", (name) => native(name, "string")),
  split,
  replace: (self, args, context) => paced(replace(self, args, false, context), context),
  replaceAll: (self, args, context) => paced(replace(self, args, true, context), context),
  repeat: growing("repeat", (self, count) => self.length * count),
  padStart: growing("padStart", (_self, length) => length),
  padEnd: growing("padEnd", (_self, length) => length),
  concat: (self, args, context) =>
    paced(joining([self, ...args.map((arg) => toText(arg, context))], "", context), context),
} satisfies Methods<string>;

/** Accounts for Unicode normalisation, which sorts each run of combining marks in quadratic time. */
function chargeMarks(text: string, context: Context): void {
  context.meter.read(text.length * 16);
  for (const [run] of text.matchAll(/[\p{M}\uff9e\uff9f]{32,}/gu)) context.meter.read(run.length ** 2);
}

const NORMALIZE_CHUNK = 65_536;

function normalize(self: string, [form = "NFC"]: Value[], context: Context): string {
  const name = toText(form, context);
  const apply = (text: string): string => callHost("normalize", () => text.normalize(name));
  chargeMarks(self, context);
  // One character can become 18, so a long result is first measured in parts.
  let length = 0;
  for (let end = NORMALIZE_CHUNK; end < self.length; end += NORMALIZE_CHUNK) {
    length += apply(self.slice(end - NORMALIZE_CHUNK, end)).length;
    if (length > LIMITS.stringLength) context.meter.allocateString(length);
  }
  return charged(apply(self), context);
}

export const EXTENDED_STRING_METHODS: Methods<string> = {
  ...STRING_METHODS,
  ...MATCHING_METHODS,
  ...tableOf("charCodeAt codePointAt substr", native),
  ...tableOf("trimLeft trimRight isWellFormed toWellFormed", scanning),
  ...tableOf("toString valueOf", (): Method<string> => (self) => self),
  ...tableOf("toLocaleLowerCase toLocaleUpperCase", (name): Method<string> => {
    return (self, [locales], context) => {
      chargeMarks(self, context);
      return withLocale(name, [locales], context, (tags) => self[name as "toLocaleLowerCase"](tags));
    };
  }),
  normalize,
  localeCompare: (self, [other, ...locale], context) => {
    const text = toText(other, context);
    chargeMarks(self, context);
    chargeMarks(text, context);
    if (locale.length === 0) return self.localeCompare(text, "en-US");
    context.meter.spend(LOCALE_UNITS.compare);
    return withLocale("localeCompare", locale, context, (...settings) => self.localeCompare(text, ...settings));
  },
};

/** Like `String(value)`. Unlike an implicit conversion, it also gives text such as "[object Object]". */
export function toExplicitText(value: Value, context: Context): Eventual<string> {
  if (Array.isArray(value) && isExtended(context)) return paced(arrayText(value, context), context);
  const method = isRecord(value) ? fieldOrMethod(value, "toString") : undefined;
  if (method instanceof Fn) {
    return after(callbackOf(method, "toString", value)([], context), (text) => {
      if (isPrimitive(text)) return String(text);
      throw unsupported("L4018", "toString must return a string");
    });
  }
  if (value instanceof Instance && !value.toPrimitive && value.kind !== "Iterator") return `[object ${value.kind}]`;
  const isPlain = isRecord(value) && !errorTypeOf(value) && !hasOwnConversion(value);
  return isPlain ? "[object Object]" : toText(value, context);
}

function fromCodes(name: "fromCharCode" | "fromCodePoint"): Native {
  return (args, context) => {
    const codes = args.map((arg) => toNumber(arg, context));
    context.meter.allocateString(codes.length * 2);
    return callHost(name, () => codes.map((code) => String[name](code)).join(""));
  };
}

export const STRING_GLOBALS: ValueRecord = {
  String: defineType("String", {
    call: (args, context) => (args.length === 0 ? "" : toExplicitText(args[0], context)),
    members: { fromCharCode: fromCodes("fromCharCode"), fromCodePoint: fromCodes("fromCodePoint") },
  }),
  ...Object.fromEntries(
    [encodeURI, encodeURIComponent, decodeURI, decodeURIComponent, atob, btoa].map((call) => [
      call.name,
      toFunction(fromHost(call, "string")),
    ]),
  ),
};
