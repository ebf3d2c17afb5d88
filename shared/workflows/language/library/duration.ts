/** Parses the durations that workflows use, such as "30s". */
import { z } from "zod";
import { durationMs } from "../../../core/contract/duration.ts";
import { isObject } from "../../../core/contract/json.ts";

const MAX_DURATION = 36_500 * 86_400_000;
/** Recorded runs depend on exactly what this accepts. */
const FORMAT = { pattern: /^(\d{1,13}(?:\.\d{1,6})?)(ms|s|m|h|d)$/, maxMs: MAX_DURATION };

export const DURATION_HINT = 'expected a duration such as "30s", in ms, s, m, h or d and at most 100 years';

/** Returns milliseconds, or NaN for invalid text. */
export const parseDuration = (text: string): number => durationMs(text, FORMAT);

function toMilliseconds(value: string | number): number {
  if (typeof value === "string") return parseDuration(value);
  return value >= 0 && value <= MAX_DURATION ? Math.round(value) : Number.NaN;
}

/** Text with a unit, or a number of milliseconds. */
export const Duration = z
  .union([z.string(), z.number()], DURATION_HINT)
  .transform(toMilliseconds)
  .pipe(z.number(DURATION_HINT));

export const isStandardDuration = (value: unknown): boolean =>
  typeof value === "string" && !value.includes(".") && !Number.isNaN(parseDuration(value));

/** Returns the durations in the argument or option of a step that has this name. */
export function durationsIn(key: string, value: unknown): unknown[] {
  if (["duration", "timeout", "deadline", "every"].includes(key)) return [value];
  if (!isObject(value) || (key !== "permits" && key !== "retry")) return [];
  return [value["wallClock"], value["backoff"]].filter((duration) => duration !== undefined);
}

/** Whether the argument is a pause or time limit that is already over, as `target - Date.now()` can be. */
export function hasElapsed(key: string, value: unknown): boolean {
  if (key !== "duration" && key !== "timeout" && key !== "deadline") return false;
  if (typeof value === "number") return value < 0;
  return typeof value === "string" && value.startsWith("-") && parseDuration(value.slice(1)) >= 0;
}
