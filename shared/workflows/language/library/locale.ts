/** The arguments of methods such as `toLocaleString`. The host's own locale and time zone are never used. */
import {
  type Context,
  type Primitive,
  type Value,
  fault,
  isRecord,
  primitive,
  toText,
  unsupported,
} from "../runtime/values.ts";
import { callHost, charged, wrongType } from "./native.ts";

const DEFAULT_LOCALE = "en-US";
const MAX_LOCALES = 16;
const MAX_TEXT_LENGTH = 128;

/** What it costs in the run's computation budget to load a format or a collation. */
export const LOCALE_UNITS = { format: 100, compare: 8 } as const;

function short<T extends Primitive>(value: T): T {
  if (typeof value !== "string" || value.length <= MAX_TEXT_LENGTH) return value;
  throw unsupported("L4016", `a locale or one of its options exceeds ${MAX_TEXT_LENGTH} characters`, "RangeError");
}

/** Calls a host method with the program's `locales` and `options` arguments. */
export function withLocale<T extends Primitive>(
  name: string,
  [locales = [], options = {}]: Value[],
  context: Context,
  call: (locales: string[], options: Record<string, Primitive>) => T,
): T {
  const requested = Array.isArray(locales) ? locales : [locales];
  if (requested.length > MAX_LOCALES) throw unsupported("L4016", `${name} takes at most ${MAX_LOCALES} locales`);
  if (!isRecord(options)) throw wrongType("a record of options", options, options === null ? fault : unsupported);
  // The host would replace a locale that it does not know by its own.
  const tags = [...Array.from(requested, (tag) => short(toText(tag, context))), DEFAULT_LOCALE];
  const entries = Object.entries(options).map(([key, value]) => [key, short(primitive(value, context))] as const);
  context.meter.spend(requested.length + entries.length);
  const settings = Object.fromEntries(entries);
  settings["timeZone"] ??= "UTC";
  return charged(
    callHost(name, () => call(tags, settings)),
    context,
  );
}
