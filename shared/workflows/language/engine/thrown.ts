/** Copies the value that failed a run, so that its parent can read the fields. */
import { type Json, MAX_DEPTH, isBounded } from "../../../core/contract/canonical.ts";
import { LIMITS } from "../limits.ts";
import { toJson, withErrorFields } from "../runtime/data.ts";
import { Halt, Meter } from "../runtime/meter.ts";
import { type Context, ProgramError, type Value, isRecord, withoutGetters } from "../runtime/values.ts";
import { atOnce } from "../runtime/work.ts";
import type { Thrown } from "../types.ts";
import type { Branch } from "./branch.ts";

const MAX_BYTES = 32 * 1024;
const MAX_LEVELS = 32;
const MAX_FIELDS = 100;
const UNITS_PER_FIELD = 10_000;

export function copyThrown(thrown: Value, { walk, standard, legacy, revision, depth, at }: Branch): Thrown {
  let bytesLeft = MAX_BYTES;
  const copy = (value: Value, name = ""): Json | undefined => {
    // The run's own meter could replace its error with that of a limit.
    const meter = new Meter({ ...walk.run.pins, stepBudget: UNITS_PER_FIELD });
    // The program has ended. At this call depth, none of its getters can run.
    const calls = LIMITS.callDepth;
    const json = tryToJson(value, { meter, standard, legacy, revision, depth, calls, at });
    if (json === undefined || !name.isWellFormed() || !isBounded(json, MAX_DEPTH - MAX_LEVELS)) return undefined;
    const bytes = Buffer.byteLength(name + JSON.stringify(json));
    if (bytes > bytesLeft) return undefined;
    bytesLeft -= bytes;
    return json;
  };
  if (!isRecord(thrown)) {
    const value = copy(thrown);
    return { value: value ?? null, incomplete: value === undefined };
  }
  const fields = Object.entries(withErrorFields(withoutGetters(thrown))).filter(([, value]) => value !== undefined);
  const copied = fields.slice(0, MAX_FIELDS).flatMap(([name, value]) => {
    const json = copy(value, name);
    return json === undefined ? [] : [[name, json] as const];
  });
  return { value: Object.fromEntries(copied), incomplete: copied.length < fields.length };
}

function tryToJson(value: Value, context: Context): Json | undefined {
  try {
    return atOnce(toJson(value, "the error", context));
  } catch (error) {
    if (error instanceof ProgramError || error instanceof Halt) return undefined;
    throw error;
  }
}
