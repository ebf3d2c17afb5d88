/** The methods of strings and numbers. A result that could be huge is checked against the limits before it is built. */
import { LIMITS } from "../limits.ts";
import { after, iterate } from "../runtime/eventual.ts";
import {
  type Context,
  Fn,
  type Primitive,
  type Value,
  created,
  fault,
  primitive,
  toNumber,
  toText,
} from "../runtime/values.ts";
import { type Method, join } from "./arrays.ts";

type NativeMethods = Record<string, (...args: Primitive[]) => Primitive>;

/** Calls JavaScript's method of that name. It receives only primitives, and none of these takes more than two. */
function native(name: string): Method<string | number> {
  return (self, [first, second], context) => {
    let result: Primitive;
    try {
      result = (self as unknown as NativeMethods)[name]?.(primitive(first, context), primitive(second, context));
    } catch (thrown) {
      throw thrown instanceof RangeError ? fault("L4016", `the argument of ${name} is out of range`) : thrown;
    }
    if (typeof result === "string") context.meter.allocateString(result.length);
    return result;
  };
}

/** Accounts for the worst case of a search, which compares the pattern at every position. */
function chargeSearch(text: string, pattern: string, context: Context): void {
  context.meter.read(text.length + (Math.max(0, text.length - pattern.length) * pattern.length) / 8);
}

/** A method that reads the whole string, possibly in search of its first argument. */
function scanning(name: string): Method<string> {
  const method = native(name);
  return (self, args, context) => {
    chargeSearch(self, toText(args[0] ?? "", context), context);
    return method(self, args, context);
  };
}

function growing(name: string, resultLength: (self: string, count: number) => number): Method<string> {
  const method = native(name);
  return (self, args, context) => {
    const length = resultLength(self, toNumber(args[0], context));
    // Above the limit, `allocateString` throws. An infinite length is left to the method's own range error.
    if (length > LIMITS.stringLength && length !== Infinity) context.meter.allocateString(length);
    return method(self, args, context);
  };
}

function split(self: string, [separator, limit = -1]: Value[], context: Context): Value {
  // As in JavaScript, the limit is an unsigned 32-bit number, so -1 means no limit.
  const count = Math.min(toNumber(limit, context) >>> 0, LIMITS.arrayLength + 1);
  if (separator === undefined) return created([self].slice(0, count), context);
  const pattern = toText(separator, context);
  chargeSearch(self, pattern, context);
  context.meter.allocateString(self.length);
  return created(self.split(pattern, count), context);
}

/** Expands `$$`, `$&`, `` $` `` and `$'` in a replacement. */
function expand(template: string, text: string, start: number, end: number, context: Context): string {
  if (!template.includes("$")) return template;
  const patterns = new Map([
    ["$$", "$"],
    ["$&", text.slice(start, end)],
    ["$`", text.slice(0, start)],
    ["$'", text.slice(end)],
  ]);
  return join(
    template.split(/(\$[$&`'])/).map((part) => patterns.get(part) ?? part),
    [""],
    context,
  );
}

function replacing(maxMatches: number): Method<string> {
  return (self, [search, replacement], context) => {
    const pattern = toText(search, context);
    chargeSearch(self, pattern, context);
    const parts: string[] = [];
    let end = 0;
    const done = iterate<true>({ length: Math.min(maxMatches, self.length + 1) }, (count) => {
      const start = pattern === "" ? count : self.indexOf(pattern, end);
      if (start < 0) return true;
      context.meter.allocateElements(2);
      parts.push(self.slice(end, start));
      end = start + pattern.length;
      const inserted =
        replacement instanceof Fn
          ? replacement.call([pattern, start, self], context)
          : expand(toText(replacement, context), self, start, end, context);
      return after(inserted, (value) => void parts.push(toText(value, context)));
    });
    return after(done, () => join([...parts, self.slice(end)], [""], context));
  };
}

export const STRING_METHODS = {
  trim: scanning("trim"),
  trimStart: scanning("trimStart"),
  trimEnd: scanning("trimEnd"),
  toLowerCase: native("toLowerCase"),
  toUpperCase: native("toUpperCase"),
  startsWith: native("startsWith"),
  endsWith: native("endsWith"),
  includes: scanning("includes"),
  indexOf: scanning("indexOf"),
  lastIndexOf: scanning("lastIndexOf"),
  slice: native("slice"),
  substring: native("substring"),
  split,
  replace: replacing(1),
  replaceAll: replacing(Infinity),
  repeat: growing("repeat", (self, count) => self.length * count),
  padStart: growing("padStart", (_self, length) => length),
  padEnd: growing("padEnd", (_self, length) => length),
  at: native("at"),
  charAt: native("charAt"),
  concat: (self, args, context) => join([self, ...args.map((arg) => toText(arg, context))], [""], context),
} satisfies Record<string, Method<string>>;

export const NUMBER_METHODS: Record<string, Method<number>> = {
  toFixed: native("toFixed"),
  toString: native("toString"),
  toPrecision: native("toPrecision"),
};
