/** `Math`, `Number`, `Boolean`, and the methods of numbers and booleans. */
import { after } from "../runtime/eventual.ts";
import {
  type Context,
  type Native,
  type Value,
  type ValueRecord,
  primitive,
  toNumber,
  unsupported,
} from "../runtime/values.ts";
import { each } from "../runtime/work.ts";
import { LOCALE_UNITS, withLocale } from "./locale.ts";
import {
  type Members,
  type Method,
  type Methods,
  callHost,
  charged,
  defineType,
  fromHost,
  namespace,
  tableOf,
  toFunction,
} from "./native.ts";

/** More would overflow the host's stack. */
const MAX_HOST_ARGUMENTS = 10_000;

/** Combines the arguments as numbers, and skips holes. */
export function folding(combine: (a: number, b: number) => number, initial: number): Native {
  return (args, context) => {
    let total = initial;
    const done = each(args, context, (index): undefined => {
      if (index in args) total = combine(total, toNumber(args[index], context));
    });
    return after(done, () => total);
  };
}

function hypot(args: Value[], context: Context): number {
  if (args.length > MAX_HOST_ARGUMENTS)
    throw unsupported("L4016", `hypot takes at most ${MAX_HOST_ARGUMENTS} arguments`);
  return Math.hypot(...args.map((arg) => toNumber(arg, context)));
}

/** `Math` without `random`, which needs the run. */
const MATH: Members = {
  ...tableOf("E LN2 LN10 LOG2E LOG10E PI SQRT1_2 SQRT2", (name) => Math[name as "PI"]),
  ...tableOf(
    "abs acos acosh asin asinh atan atanh cbrt ceil clz32 cos cosh exp expm1 floor fround log log10 log1p log2 round sign sin sinh sqrt tan tanh trunc",
    (name) => fromHost(Math[name as "abs"], "number"),
  ),
  ...tableOf("atan2 imul pow", (name) => fromHost(Math[name as "pow"], "number", "number")),
  max: folding(Math.max, -Infinity),
  min: folding(Math.min, Infinity),
  hypot,
};

export const mathWith = (random: Members[string]): ValueRecord => namespace({ ...MATH, random });

const PARSERS = {
  parseInt: toFunction(fromHost(parseInt, "string", "number")),
  parseFloat: toFunction(fromHost(parseFloat, "string")),
};

export const NUMBER_GLOBALS: ValueRecord = {
  ...PARSERS,
  isNaN: toFunction(fromHost(isNaN, "number")),
  isFinite: toFunction(fromHost(isFinite, "number")),
  Boolean: defineType("Boolean", { call: ([value]) => Boolean(value) }),
  Number: defineType("Number", {
    call: fromHost(Number, "number"),
    members: {
      ...PARSERS,
      ...tableOf(
        "EPSILON MAX_SAFE_INTEGER MIN_SAFE_INTEGER MAX_VALUE MIN_VALUE NaN NEGATIVE_INFINITY POSITIVE_INFINITY",
        (name) => Number[name as "EPSILON"],
      ),
      ...tableOf("isFinite isInteger isNaN isSafeInteger", (name): Native => {
        return ([value]) => Number[name as "isFinite"](value);
      }),
    },
  }),
};

function formatting(name: string): Method<number> {
  return (self, [first, second], context) => {
    const digits = primitive(first, context) as number;
    // The standard language refuses a second argument that is not a primitive.
    primitive(second, context);
    return charged(
      callHost(name, () => self[name as "toFixed"](digits)),
      context,
    );
  };
}

export const NUMBER_METHODS: Methods<number> = tableOf("toFixed toString toPrecision", formatting);

export const EXTENDED_NUMBER_METHODS: Methods<number> = {
  ...NUMBER_METHODS,
  toExponential: formatting("toExponential"),
  valueOf: (self: number) => self,
  toLocaleString: (self: number, args: Value[], context: Context) => {
    context.meter.spend(LOCALE_UNITS.format);
    return withLocale("toLocaleString", args, context, (...locale) => self.toLocaleString(...locale));
  },
};

export const BOOLEAN_METHODS: Methods<boolean> = {
  toString: (self: boolean) => String(self),
  valueOf: (self: boolean) => self,
};
