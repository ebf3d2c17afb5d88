/** Computes when a schedule is due. */
import { Cron } from "croner";
import { badRequest } from "../core/contract/errors.ts";

type Timing = { readonly cron: string; readonly timeZone: string };

/** Returns `undefined` if the expression has no later tick. */
export function nextTick({ cron, timeZone }: Timing, after: number): number | undefined {
  try {
    return new Cron(cron, { timezone: timeZone }).nextRun(new Date(after))?.getTime();
  } catch {
    throw badRequest(
      `the cron expression ${JSON.stringify(cron)} or the time zone ${JSON.stringify(timeZone)} is invalid`,
      'use an expression such as "0 9 * * mon-fri" and a zone such as Europe/Berlin',
    );
  }
}

/** Like `nextTick`, for a new schedule, which must be due at least once. */
export function firstTick(timing: Timing, after: number): number {
  const at = nextTick(timing, after);
  if (at === undefined) throw badRequest("the cron expression matches no future time", "check its day and month");
  return at;
}
