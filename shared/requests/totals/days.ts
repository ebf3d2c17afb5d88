/** Days in UTC, as `2027-01-31`. The console's page uses this file, so it imports nothing. */
export const DAY_MS = 86_400_000;

export const dayOf = (timeMs: number): string => new Date(timeMs).toISOString().slice(0, 10);

/** Returns NaN unless the text is a day of the calendar. */
export function startOfDay(day: string): number {
  const timeMs = Date.parse(day);
  return Number.isNaN(timeMs) || dayOf(timeMs) !== day ? NaN : timeMs;
}

/** The first of `count` days that end with `last`. */
export const firstOfDays = (count: number, last: string): string => dayOf(startOfDay(last) - (count - 1) * DAY_MS);
