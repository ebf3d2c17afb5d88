/**
 * Replacements for Ajv keywords that are slow or incorrect on hostile data. Their work counts against the budget.
 *
 * Ajv compares values pairwise (quadratic for `uniqueItems`) and calls any `valueOf` or `toString` property it finds.
 * These versions compare canonical string keys instead.
 */
import { type Json } from "../../../core/contract/canonical.ts";
import { isMap } from "./keywords.ts";
import { type Meter } from "./meter.ts";

type Validate = (data: unknown) => boolean;
export type ReplacedKeyword = {
  readonly keyword: string;
  readonly type?: "array" | "number" | "object";
  readonly message: string | ((context: { readonly schema: unknown }) => string);
  readonly compile: (keywordValue: Json, meter: Meter) => Validate;
};

export const REPLACED_KEYWORDS: readonly ReplacedKeyword[] = [
  {
    keyword: "const",
    message: "must be equal to the constant",
    compile: (keywordValue, meter) => equalsAnyOf([keywordValue], meter),
  },
  {
    keyword: "enum",
    message: "must be one of the allowed values",
    compile: (keywordValue, meter) => equalsAnyOf(Array.isArray(keywordValue) ? keywordValue : [], meter),
  },
  {
    keyword: "multipleOf",
    type: "number",
    message: ({ schema }) => `must be multiple of ${Number(schema)}`,
    // Allows for rounding, as Zod does. Ajv rejects 0.07 as a multiple of 0.01.
    compile: (keywordValue) => (data) => {
      const ratio = Number(data) / Number(keywordValue);
      return Math.abs(ratio - Math.round(ratio)) < 4 * Number.EPSILON * Math.max(Math.abs(ratio), 1);
    },
  },
  {
    keyword: "uniqueItems",
    type: "array",
    message: "must not contain duplicate items",
    compile: (keywordValue, meter) => (data) => {
      if (keywordValue !== true || !Array.isArray(data)) return true;
      return new Set(data.map((item) => equalityKey(item, meter))).size === data.length;
    },
  },
  {
    keyword: "dependentRequired",
    type: "object",
    message: "is missing a property that another property requires",
    compile: (keywordValue, meter) => {
      const dependencies = isMap(keywordValue) ? Object.entries(keywordValue) : [];
      const isMet = (data: unknown, name: string, names: Json) => {
        meter.spend(1);
        if (!has(data, name) || !Array.isArray(names)) return true;
        meter.spend(names.length);
        return names.every((needed) => typeof needed === "string" && has(data, needed));
      };
      return (data) => dependencies.every(([name, names]) => isMet(data, name, names));
    },
  },
];

function has(data: unknown, name: string): boolean {
  return typeof data === "object" && data !== null && Object.hasOwn(data, name);
}

function equalsAnyOf(values: readonly Json[], meter: Meter): Validate {
  const allowed = new Set(values.map((value) => equalityKey(value, meter)));
  // If only primitives are allowed, an object or array is rejected without the cost of building its key.
  const allPrimitive = values.every((value) => typeof value !== "object" || value === null);
  return (data) =>
    !(allPrimitive && typeof data === "object" && data !== null) && allowed.has(equalityKey(data, meter));
}

/** Returns the same string for two JSON values if and only if they are equal. */
function equalityKey(value: unknown, meter: Meter): string {
  if (typeof value === "string") {
    meter.spend(1 + (value.length >>> 5)); // One work unit per 32 characters.
    return JSON.stringify(value);
  }
  meter.spend(1);
  if (typeof value !== "object" || value === null) return String(Object.is(value, -0) ? 0 : value);
  if (Array.isArray(value)) return `[${value.map((item) => equalityKey(item, meter)).join()}]`;
  const members = Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1));
  return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${equalityKey(member, meter)}`).join()}}`;
}
