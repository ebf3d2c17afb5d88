/** `Date`. The local time zone is always UTC, so that every host computes the same values. */
import {
  type Context,
  type Fn,
  Instance,
  type Value,
  assertWritable,
  created,
  primitive,
  toNumber,
  toText,
  unsupported,
} from "../runtime/values.ts";
import { LOCALE_UNITS, withLocale } from "./locale.ts";
import { type Hint, type Method, type Methods, callHost, charged, defineType, tableOf } from "./native.ts";

const INVALID = "Invalid Date";
const MAX_TEXT_LENGTH = 256;

export class DateValue extends Instance {
  readonly kind = "Date";
  time: number;

  constructor(time: number) {
    super();
    this.time = new Date(time).getTime();
  }

  override toPrimitive(hint: Hint): string | number {
    return hint === "number" ? this.time : format(this.time, "date", "time");
  }
}

/** Returns the parts of JavaScript's `toString`. */
function format(time: number, ...parts: ("date" | "time")[]): string {
  if (Number.isNaN(time)) return INVALID;
  const [weekday, day, month, year, clock] = new Date(time).toUTCString().split(/,? /);
  const texts = { date: `${weekday} ${month} ${day} ${year}`, time: `${clock} GMT+0000 (Coordinated Universal Time)` };
  return parts.map((part) => texts[part]).join(" ");
}

const ISO_DATE = /^(?:\d{4}|[+-]\d{6})(?:-\d\d){0,2}$/;
const ISO_LOCAL_TIME = /\dT[\d:.]+$/i;
const ZONE = /\d.*(?<![a-z])(?:z|utc?|gmt|[ecmp][sd]t)(?![a-z])|\d:\d+(?:\.\d+)?\s*(?:[ap]m\s*)?[+-]\d/is;

/** Like `Date.parse`. The host would read a time without a zone in its own zone, so this adds one. */
function parse(source: string, context: Context): number {
  if (source.length > MAX_TEXT_LENGTH) throw unsupported("L4016", `a date exceeds ${MAX_TEXT_LENGTH} characters`);
  context.meter.read(source.length ** 2);
  // The host ignores text in parentheses, and everything after a null character.
  const text = source.replace(/\([^()]*\)/g, " ");
  if (/[(\0]/.test(text)) return Number.NaN;
  if (ISO_DATE.test(text)) return Date.parse(`${text}T00:00Z`);
  if (ZONE.test(text)) return Date.parse(text);
  return Date.parse(ISO_LOCAL_TIME.test(text) ? `${text}Z` : `${text} UTC`);
}

const numbersOf = (args: Value[], count: number, context: Context): [number] =>
  args.slice(0, count).map((arg) => toNumber(arg, context)) as [number];

const fromParts = (args: Value[], context: Context): number => Date.UTC(...numbersOf(args, 7, context));

function timeOf(value: Value, context: Context): number {
  const converted = primitive(value, context);
  return typeof converted === "string" ? parse(converted, context) : Number(converted);
}

/** `now` reads the time of the current branch. */
export function dateType(now: (context: Context) => number): Fn {
  return defineType("Date", {
    call: (_args, context) => charged(format(now(context), "date", "time"), context),
    construct: (args, context) => {
      if (args.length === 0) return created(new DateValue(now(context)), context);
      return created(new DateValue(args.length === 1 ? timeOf(args[0], context) : fromParts(args, context)), context);
    },
    hasInstance: (value) => value instanceof DateValue,
    members: {
      now: (_args, context) => now(context),
      parse: ([text], context) => parse(toText(text, context), context),
      UTC: fromParts,
    },
  });
}

type HostDate = Record<string, (...args: number[]) => number | string>;

/** The host's method that does in UTC what the named method does in local time. */
const inUtc = (name: string): string => name.replace(/^([gs]et)(?!UTC|Time)/, "$1UTC");

function reading(name: string): Method<DateValue> {
  return (self, _args, context) =>
    charged(
      callHost(name, () => (new Date(self.time) as unknown as HostDate)[inUtc(name)]?.()),
      context,
    );
}

function writing(name: string): Method<DateValue> {
  const set = (Date.prototype as unknown as HostDate)[inUtc(name)] as HostDate[string];
  return (self, args, context) => {
    assertWritable(self, context);
    self.time = Number(set.apply(new Date(self.time), numbersOf(args, set.length, context)));
    return self.time;
  };
}

const accessors = (verb: string, units: string): string =>
  units.replace(/\w+/g, (unit) => `${verb}${unit} ${verb}UTC${unit}`);

const UNITS = "FullYear Month Date Hours Minutes Seconds Milliseconds";

export const DATE_METHODS: Methods<DateValue> = {
  ...tableOf(`${accessors("get", `${UNITS} Day`)} getTime valueOf toISOString toJSON toUTCString`, reading),
  ...tableOf(`${accessors("set", UNITS)} setTime`, writing),
  ...tableOf("toLocaleString toLocaleDateString toLocaleTimeString", (name): Method<DateValue> => {
    return (self, args, context) => {
      context.meter.spend(LOCALE_UNITS.format);
      return withLocale(name, args, context, (...locale) => new Date(self.time)[name as "toLocaleString"](...locale));
    };
  }),
  getTimezoneOffset: ({ time }) => (Number.isNaN(time) ? time : 0),
  toString: (self: DateValue, _args: Value[], context: Context) => charged(format(self.time, "date", "time"), context),
  toDateString: (self, _args, context) => charged(format(self.time, "date"), context),
  toTimeString: (self, _args, context) => charged(format(self.time, "time"), context),
};
