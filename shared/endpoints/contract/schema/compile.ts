/**
 * Compiles a schema closure to an Ajv validator. A meter (`meter.ts`) aborts work that exceeds its CPU budget.
 *
 * Invariants
 * 1. Each closure gets its own Ajv instance, holding only its artifacts (no meta-schemas). Nothing is fetched.
 * 2. Validation never modifies data: no defaults and no coercion.
 * 3. Only own properties count, so `{}` does not satisfy `required: ["toString"]`.
 * 4. Before a subschema runs, it reports its cost to the meter, based on its own size and the value's. Neither many
 *    references nor a large value can escape the `SchemaLimit` budget.
 * 5. Work that exceeds its budget is retried once, so a GC pause or JIT warm-up does not cause a rejection.
 */
import { Ajv2020, type ErrorObject, type KeywordCxt, _ } from "ajv/dist/2020.js";
import { type Json, MAX_DEPTH, isBounded } from "../../../core/contract/canonical.ts";
import { CotalError } from "../../../core/contract/errors.ts";
import { type SchemaClosure } from "./closure.ts";
import { SchemaLimit, atLocation, contractInvalid } from "./limits.ts";
import { COST_KEYWORD, meteredSchema } from "./metered-schema.ts";
import { type CpuClock, type Meter, OverBudget, createMeter } from "./meter.ts";
import { type BoundedPattern, compilePattern } from "./patterns.ts";
import { REPLACED_KEYWORDS } from "./plain-keywords.ts";

/** A validation error: a JSON pointer, and a message that does not quote the value. */
export type Problem = { readonly path: string; readonly message: string };

export type CompiledSchema = {
  /**
   * Returns the first few validation errors, or none if the value is valid. `undefined` is treated as `null`. Throws
   * `contract-invalid` if validation exceeds its budget.
   */
  check(value: unknown, budgetMs?: number): readonly Problem[];
  /** Estimated memory use in bytes. */
  readonly weight: number;
};

/** Work units between clock reads, about 50 µs. */
const UNITS_PER_CLOCK_READ = 512;
/** Shifts that convert to the meter's work units: one unit per 32 characters, or per 8 regex matching steps. */
const STRING_SHIFT = 5;
const STEP_SHIFT = 3;

const MAX_PROBLEMS = 8;
const MAX_PATH = 200;
/** Generated code is about an order of magnitude larger than its schema. */
const CODE_PER_BYTE = 16;
const CODE_BASE = 16 * 1024;

export function compileClosure(closure: SchemaClosure, cpuMs: CpuClock): CompiledSchema {
  const meter = createMeter(cpuMs, UNITS_PER_CLOCK_READ);
  // Compiling one subschema takes tens of microseconds, so read the clock after each.
  const compileMeter = createMeter(cpuMs, 1);
  const { isValid, takeErrors, patterns } = withinBudget("to compile", SchemaLimit.compileMs, (budget) => {
    compileMeter.begin(budget);
    compileMeter.spend(1);
    meter.begin(budget);
    const compiled = buildMeteredValidator(closure, compileMeter, meter);
    // V8 compiles lazily on the first call. Charge that to the compile budget.
    compiled.isValid(null);
    compileMeter.spend(1);
    return compiled;
  });
  const bytes = [...closure.members.values()].reduce((sum, member) => sum + member.bytes, 0);
  return {
    weight: CODE_BASE + bytes * CODE_PER_BYTE + patterns * SchemaLimit.patternStates,
    check(value = null, budgetMs = SchemaLimit.validationMs) {
      if (!isBounded(value))
        return [{ path: "", message: `nests deeper than ${MAX_DEPTH}, or contains a non-finite number` }];
      const valid = withinBudget("to validate a value", budgetMs, (budget) => {
        meter.begin(budget);
        return isValid(value);
      });
      const errors = takeErrors();
      return valid ? [] : errors.slice(0, MAX_PROBLEMS).map(problemOf);
    },
  };
}

function buildMeteredValidator(closure: SchemaClosure, compileMeter: Meter, validationMeter: Meter) {
  const patterns = new Map<string, BoundedPattern>();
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
    compileMeter.spend(1);
    const pattern = patterns.get(source) ?? atLocation(patternLocation(closure, source), () => compilePattern(source));
    patterns.set(source, pattern);
    const test = (text: string): boolean => {
      const steps = pattern.size * text.length;
      if (steps > SchemaLimit.patternSteps) throw new OverBudget();
      validationMeter.spend(1 + (steps >>> STEP_SHIFT));
      return pattern.test(text);
    };
    return { test, toString: () => source } as unknown as RegExp;
  }

  // `meteredSchema` adds `COST_KEYWORD` to every subschema, so the generated code calls this for each one.
  const spend = (data: unknown, weight: number): void => validationMeter.spend(weight + visitCost(data));
  ajv.addKeyword({
    keyword: COST_KEYWORD,
    schemaType: "number",
    code(context: KeywordCxt) {
      compileMeter.spend(1);
      const call = context.gen.scopeValue("func", { ref: spend });
      context.gen.code(_`${call}(${context.data}, ${context.schema as number})`);
    },
  });
  for (const { keyword, type, message, compile: compileKeyword } of REPLACED_KEYWORDS) {
    ajv.removeKeyword(keyword);
    ajv.addKeyword({
      keyword,
      ...(type === undefined ? {} : { type }),
      error: { message },
      compile: (keywordValue: Json) => compileKeyword(keywordValue, validationMeter),
    });
  }
  for (const { digest, value } of closure.members.values()) ajv.addSchema(meteredSchema(value) as object, digest);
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
  return `the schema at ${JSON.stringify(`#${pointer ?? ""}`.slice(0, MAX_PATH))}`;
}

/** The cost of visiting a value, excluding its children. */
function visitCost(data: unknown): number {
  if (typeof data === "string") return data.length >>> STRING_SHIFT;
  if (typeof data !== "object" || data === null) return 0;
  return Array.isArray(data) ? data.length : Object.keys(data).length;
}

/** Runs work under a CPU budget. Other failures, such as a stack overflow, are also reported as `contract-invalid`. */
function withinBudget<T>(action: string, budgetMs: number, run: (budgetMs: number) => T, retry = true): T {
  try {
    return run(budgetMs);
  } catch (thrown) {
    if (thrown instanceof CotalError) throw thrown;
    const overBudget = thrown instanceof OverBudget;
    if (overBudget && retry) return withinBudget(action, budgetMs, run, false);
    const reason = overBudget ? `takes more than ${budgetMs} ms` : "needs too many resources";
    throw contractInvalid(`the schema ${reason} ${action}`, "give the command a simpler schema", thrown);
  }
}

function problemOf({ instancePath, keyword, message, params }: ErrorObject): Problem {
  const name: unknown = (params as Record<string, unknown>)["additionalProperty"];
  const suffix = keyword === "additionalProperties" && typeof name === "string" ? `: ${name.slice(0, 64)}` : "";
  return {
    path: instancePath.slice(0, MAX_PATH),
    message: `${(message ?? "is not valid").slice(0, MAX_PATH)}${suffix}`,
  };
}
