/**
 * Compiles a schema closure to an Ajv validator. A meter (`meter.ts`) aborts work that exceeds its budget.
 *
 * Invariants
 * 1. Each closure gets its own Ajv instance, holding only its artifacts (no meta-schemas). Nothing is fetched.
 * 2. Validation never modifies data: no defaults and no coercion.
 * 3. Only own properties count, so `{}` does not satisfy `required: ["toString"]`.
 * 4. Before a subschema runs, it reports its cost to the meter, based on its own size and the value's. Neither many
 *    references nor a large value can escape the `SchemaLimit` budget.
 * 5. No clock limits the work, so whatever Ajv does that can grow with its input must be counted here.
 */
import { Ajv2020, type ErrorObject, type KeywordCxt, _ } from "ajv/dist/2020.js";
import { type Json, MAX_DEPTH, isBounded } from "../../../core/contract/canonical.ts";
import { CotalError } from "../../../core/contract/errors.ts";
import { keepStart } from "../../../core/contract/shorten.ts";
import { type SchemaClosure } from "./closure.ts";
import { SchemaLimit, atLocation, contractInvalid } from "./limits.ts";
import { COST_KEYWORD, MERGE_KEYWORD, meteredSchema } from "./metered-schema.ts";
import { type Meter, OverBudget, createMeter } from "./meter.ts";
import { type BoundedPattern, compilePattern } from "./patterns.ts";
import { REPLACED_KEYWORDS } from "./plain-keywords.ts";

/** A validation error: a JSON pointer, and a message that does not quote the value. */
export type Problem = { readonly path: string; readonly message: string };

export type CompiledSchema = {
  /**
   * Returns the first few validation errors, or none if the value is valid. `undefined` is treated as `null`. Throws
   * `contract-invalid` if validation exceeds its budget.
   */
  check(value: unknown, budget?: number): readonly Problem[];
  /** Estimated memory use in bytes. */
  readonly weight: number;
  /** The work units that compiling it took. */
  readonly work: number;
};

/** Work units to generate the code of one keyword. */
const KEYWORD_UNITS = 200;
/** Work units to merge one evaluated property, when compiling. */
const MERGE_UNITS = 8;
/** Shifts that convert to the meter's work units: one unit per 32 characters, or per 8 regex matching steps. */
const STRING_SHIFT = 5;
const STEP_SHIFT = 3;
/** Every error contains its path, so each 64 characters of a path count as the same work again. */
const PATH_SHIFT = 6;
/** A `~` or `/` in a path has to be escaped, and counts as this many characters. */
const ESCAPE_LENGTH = 32;

const MAX_PROBLEMS = 8;
const MAX_PATH = 200;
/** Generated code is about an order of magnitude larger than its schema. */
const CODE_PER_BYTE = 16;
const CODE_BASE = 16 * 1024;

export function compileClosure(closure: SchemaClosure): CompiledSchema {
  const meter = createMeter();
  const { isValid, takeErrors, patterns } = withinBudget("to compile", SchemaLimit.compileWork, () => {
    meter.begin(SchemaLimit.compileWork);
    const compiled = buildMeteredValidator(closure, meter);
    // V8 compiles lazily on the first call.
    compiled.isValid(null);
    return compiled;
  });
  const bytes = [...closure.members.values()].reduce((sum, member) => sum + member.bytes, 0);
  return {
    weight: CODE_BASE + bytes * CODE_PER_BYTE + patterns * SchemaLimit.patternStates,
    work: meter.spent(),
    check(value = null, budget = SchemaLimit.validationWork) {
      if (!isBounded(value))
        return [{ path: "", message: `nests deeper than ${MAX_DEPTH}, or contains a non-finite number` }];
      const valid = withinBudget("to validate a value", budget, () => {
        meter.begin(budget / (1 + (longestPath(value) >>> PATH_SHIFT)));
        return isValid(value);
      });
      const errors = takeErrors();
      return valid ? [] : errors.slice(0, MAX_PROBLEMS).map(problemOf);
    },
  };
}

function buildMeteredValidator(closure: SchemaClosure, meter: Meter) {
  const patterns = new Map<string, BoundedPattern>();
  // Ajv takes quadratic time to declare the functions that generated code calls.
  let functions = 0;
  const ajv = new Ajv2020({
    meta: false,
    validateSchema: false,
    addUsedSchema: false,
    strict: false,
    logger: false,
    validateFormats: false,
    ownProperties: true,
    // Compile each referenced schema once, so that references cannot multiply the code size.
    inlineRefs: false,
    // Ajv's optimiser and early exits make compile time quadratic in a schema's width.
    allErrors: true,
    code: { optimize: false, regExp: Object.assign(patternOf, { code: "patternOf" }) },
  });

  /** Replaces `RegExp` in Ajv with a linear-time matcher whose work counts against the budget. */
  function patternOf(source: string) {
    const known = patterns.get(source);
    const pattern = known ?? atLocation(patternLocation(closure, source), () => compilePattern(source));
    meter.spend(known === undefined ? pattern.work : KEYWORD_UNITS);
    patterns.set(source, pattern);
    const test = (text: string): boolean => {
      if (pattern.size * text.length > SchemaLimit.patternSteps) throw new OverBudget();
      meter.spend(1 + (pattern.steps(text.length) >>> STEP_SHIFT));
      return pattern.test(text);
    };
    return { test, toString: () => source } as unknown as RegExp;
  }

  // `meteredSchema` adds `COST_KEYWORD` to every subschema, so the generated code calls this for each one.
  const spend = (data: unknown, weight: number): void => meter.spend(weight + visitCost(data));
  ajv.addKeyword({
    keyword: COST_KEYWORD,
    before: "$ref",
    code({ gen, data, schema, parentSchema, it }: KeywordCxt) {
      const weight = schema as number;
      // Within `not`, `if` and `oneOf`, Ajv nests each check in the previous one, which takes quadratic time.
      const nesting = it.allErrors === true && !("oneOf" in parentSchema) ? 0 : weight;
      meter.spend(weight * (KEYWORD_UNITS + nesting + (it.errSchemaPath.length >>> 2)));
      gen.code(_`${gen.scopeValue("func", { ref: spend })}(${data}, ${weight})`);
    },
  });
  // Runs after `$ref`, `allOf` and the like, which copy the evaluated properties and the errors of their subschemas.
  ajv.addKeyword({
    keyword: MERGE_KEYWORD,
    code({ gen, parentSchema, it }: KeywordCxt) {
      const merged = Object.keys(it.props ?? {}).length;
      meter.spend(merged * MERGE_UNITS);
      // Ajv takes quadratic time to list the properties that are evaluated.
      if ("unevaluatedProperties" in parentSchema)
        meter.spend((merged + visitCost(parentSchema["properties"])) ** 2 / 8);
      if (!("$ref" in parentSchema)) return;
      meter.spend(functions++);
      gen.code(_`${gen.scopeValue("func", { ref: spend })}(null, errors >>> 5)`);
    },
  });
  for (const { keyword, type, message, compile: compileKeyword } of REPLACED_KEYWORDS) {
    ajv.removeKeyword(keyword);
    ajv.addKeyword({
      keyword,
      ...(type === undefined ? {} : { type }),
      error: { message },
      compile: (keywordValue: Json) => {
        meter.spend(functions++);
        return compileKeyword(keywordValue, meter);
      },
    });
  }
  for (const { digest, value } of closure.members.values())
    ajv.addSchema(meteredSchema(value, closure.facts.get(digest)?.anchors) as object, digest);
  const validate = ajv.getSchema(closure.root.digest);
  if (validate === undefined) throw contractInvalid("the schema did not compile");
  return {
    isValid: (value: unknown) => validate(value) === true,
    /** Clears the errors, so that the validator does not retain parts of the value. */
    takeErrors: () => {
      const errors = validate.errors ?? [];
      validate.errors = null;
      return errors;
    },
    patterns: patterns.size,
  };
}

function patternLocation({ facts }: SchemaClosure, source: string): string {
  const pointer = [...facts.values()].find(({ patterns }) => patterns.has(source))?.patterns.get(source);
  return `the schema at ${JSON.stringify(keepStart(`#${pointer ?? ""}`, MAX_PATH))}`;
}

/** The cost of visiting a value, excluding its children. */
function visitCost(data: unknown): number {
  if (typeof data === "string") return data.length >>> STRING_SHIFT;
  if (typeof data !== "object" || data === null) return 0;
  return Array.isArray(data) ? data.length : 2 * Object.keys(data).length;
}

/** The largest total length of the property names that lead to any part of the value. */
function longestPath(value: unknown): number {
  if (typeof value !== "object" || value === null) return 0;
  if (Array.isArray(value)) return value.reduce((max: number, item) => Math.max(max, longestPath(item)), 0);
  return Object.entries(value).reduce((max, [name, member]) => {
    const escapes = name.match(/[~/]/g)?.length ?? 0;
    return Math.max(max, name.length + escapes * ESCAPE_LENGTH + longestPath(member));
  }, 0);
}

/** Reports an exceeded budget as `contract-invalid`, and also other failures, such as a stack overflow. */
function withinBudget<T>(action: string, budget: number, run: () => T): T {
  try {
    return run();
  } catch (thrown) {
    if (thrown instanceof CotalError) throw thrown;
    const reason = thrown instanceof OverBudget ? `needs more than ${budget} work units` : "needs too many resources";
    throw contractInvalid(`the schema ${reason} ${action}`, "give the command a simpler schema", thrown);
  }
}

function problemOf({ instancePath, keyword, message, params }: ErrorObject): Problem {
  const name: unknown = (params as Record<string, unknown>)["additionalProperty"];
  const suffix = keyword === "additionalProperties" && typeof name === "string" ? `: ${keepStart(name, 64)}` : "";
  return {
    path: keepStart(instancePath, MAX_PATH),
    message: `${keepStart(message ?? "is not valid", MAX_PATH)}${suffix}`,
  };
}
