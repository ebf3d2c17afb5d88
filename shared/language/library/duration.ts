/** Parses the durations that workflows use, such as "30s". */
import { z } from "zod";

const UNITS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const MAX_DURATION = 36_500 * 86_400_000;

export const DURATION_HINT = 'expected a duration such as "30s", in ms, s, m, h or d and at most 100 years';

/** Returns milliseconds, or NaN for invalid text. */
export function parseDuration(text: string): number {
  const [, count, unit = ""] = /^(\d{1,13}(?:\.\d{1,6})?)(ms|s|m|h|d)$/.exec(text) ?? [];
  const ms = Math.round(Number(count) * (UNITS[unit] ?? Number.NaN));
  return ms <= MAX_DURATION ? ms : Number.NaN;
}

export const Duration = z.string(DURATION_HINT).transform(parseDuration).pipe(z.number(DURATION_HINT));
