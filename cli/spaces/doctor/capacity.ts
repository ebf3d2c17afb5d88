/** Says how long the brokers' memory and disk will last. It is an estimate, so it never changes the exit code. */
import type { Forecast } from "../../../launcher/container/forecast.ts";
import { oneLine, plural } from "../../core/output/text.ts";
import { formatAge } from "../../core/output/time.ts";

const ADVICE_DAYS = 30;
const MAX_DAYS = 365;
const SHORT_HISTORY_SECONDS = 3600;

const daysOf = ({ daysLeft = Number.MAX_VALUE }: Forecast): number => daysLeft;

function describeDays(days: number): string {
  if (days > MAX_DAYS) return "over a year";
  return days < 1 ? "less than a day" : `about ${plural(Math.floor(days), "day")}`;
}

function describeSoonest(what: string, forecasts: readonly Forecast[]): string {
  const [soonest] = forecasts.toSorted((a, b) => daysOf(a) - daysOf(b));
  if (soonest === undefined) return `Broker ${what} left: not known, because no limit is set.`;
  const rate = `at the rate of the last ${formatAge(soonest.observedSeconds * 1000)}`;
  return `Broker ${what} left: ${describeDays(daysOf(soonest))} on ${oneLine(soonest.server)}, ${rate}.`;
}

export function capacityLines(forecasts: readonly Forecast[]): string[] {
  if (forecasts.length === 0)
    return ["Broker memory and disk left: not known until Prometheus has watched the broker for five minutes."];
  const memory = forecasts.filter(({ resource }) => resource === "memory");
  const disk = forecasts.filter(({ resource }) => resource !== "memory");
  const lines = [describeSoonest("memory", memory), describeSoonest("disk", disk)];
  if (forecasts.some((forecast) => daysOf(forecast) < ADVICE_DAYS))
    lines.push("  If that rate lasts, add capacity, or delete old runs with cotal limits set work --age TIME.");
  if (memory.some((forecast) => daysOf(forecast) < ADVICE_DAYS && forecast.observedSeconds < SHORT_HISTORY_SECONDS))
    lines.push("  A broker's memory grows while it starts, so check again in a few hours.");
  return lines;
}
