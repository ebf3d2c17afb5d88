/**
 * Computes when a schedule is due.
 *
 * When a zone's clocks change, a schedule that names its hours runs at each of its times once: a time that is left out
 * is due when the clocks have moved, and a repeated time only at its first occurrence. A schedule for every hour keeps
 * its interval instead.
 */
import { Cron, CronPattern } from "croner";
import { badRequest } from "../core/contract/errors.ts";

type Timing = { readonly cron: string; readonly timeZone: string };

/** Returns `undefined` if the expression has no later tick. */
export function nextTick({ cron, timeZone }: Timing, after: number): number | undefined {
  try {
    const options = { timezone: timeZone, fixedTimeRule: "no-wildcard" } as const;
    return new Cron(withListedTimes(cron), options).nextRun(new Date(after))?.getTime();
  } catch {
    throw badRequest(
      `the cron expression ${JSON.stringify(cron)} or the time zone ${JSON.stringify(timeZone)} is invalid`,
      'use an expression such as "0 9 * * mon-fri" and a zone such as Europe/Berlin',
    );
  }
}

/** Croner treats any wildcard or step as an interval, so `2-14/12` must be written as `2,14`. */
function withListedTimes(cron: string): string {
  // Croner also accepts one date and time.
  if (cron.includes(":")) return cron;
  const { pattern, second, minute, hour } = new CronPattern(cron);
  const fields = pattern.trim().split(/\s+/);
  const hasSeconds = fields.length > 5;
  const date = fields.slice(hasSeconds ? 3 : 2);
  const hours = hour.every(Boolean) ? "*" : listOf(hour);
  return [listOf(second), listOf(minute), hours, ...date].join(" ");
}

/** `matches` has a non-zero element for each value that a field matches. */
const listOf = (matches: readonly number[]): string =>
  matches.flatMap((isMatch, value) => (isMatch ? [value] : [])).join(",");

/** Like `nextTick`, for a new schedule, which must be due at least once. */
export function firstTick(timing: Timing, after: number): number {
  const at = nextTick(timing, after);
  if (at === undefined) throw badRequest("the cron expression matches no future time", "check its day and month");
  return at;
}
