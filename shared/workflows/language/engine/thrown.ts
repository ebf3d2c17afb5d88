/** Copies the value that failed a run, so that its parent can read the fields. */
import { type Json, MAX_DEPTH, isBounded } from "../../../core/contract/canonical.ts";
import { toJson, withErrorFields } from "../runtime/data.ts";
import { Halt, Meter } from "../runtime/meter.ts";
import { type Context, ProgramError, type Value, isRecord } from "../runtime/values.ts";
import type { Thrown } from "../types.ts";
import type { Branch } from "./branch.ts";

const MAX_BYTES = 32 * 1024;
const MAX_LEVELS = 32;
const MAX_FIELDS = 100;
const UNITS_PER_FIELD = 10_000;

export function copyThrown(thrown: Value, { walk, standard, legacy, revision, depth, calls, at }: Branch): Thrown {
  let bytesLeft = MAX_BYTES;
  const copy = (value: Value, name = ""): Json | undefined => {
    // The run's own meter could replace its error with that of a limit.
    const meter = new Meter({ ...walk.run.pins, stepBudget: UNITS_PER_FIELD });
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
  const fields = Object.entries(withErrorFields(thrown)).filter(([, value]) => value !== undefined);
  const copied = fields.slice(0, MAX_FIELDS).flatMap(([name, value]) => {
    const json = copy(value, name);
    return json === undefined ? [] : [[name, json] as const];
  });
  return { value: Object.fromEntries(copied), incomplete: copied.length < fields.length };
}

function tryToJson(value: Value, context: Context): Json | undefined {
  try {
    return toJson(value, "the error", context);
  } catch (error) {
    if (error instanceof ProgramError || error instanceof Halt) return undefined;
    throw error;
  }
}
