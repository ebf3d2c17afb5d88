/**
 * Reads when a provider's usage limit resets. Claude Code reports that as a field. The other programs pass on only a
 * sentence, so each vendor's wording has a parser here.
 */
import { at } from "../../../../shared/agents/programs/presets/preset.ts";

const SECOND_MS = 1000;
const MINUTE_MS = 60 * SECOND_MS;
const HOUR_MS = 60 * MINUTE_MS;
/** No known limit lasts longer than a month, so a later time was misread. */
const MAX_WAIT_MS = 32 * 24 * HOUR_MS;
const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/** Gemini: "Your quota will reset after 3h12m5s." or "Resets in 9h22m20s." */
const AFTER_DURATION = /\bresets? (?:after|in) (?=\d)(?:(\d+)h)?(?:(\d+)m)?(?:(\d+(?:\.\d+)?)s)?(?!\w)/i;
/** Codex, in local time: "Try again at 9:29 PM." for today, and otherwise "try again at Dec 30th, 2026 9:29 PM." */
const AT_LOCAL_TIME = /\b[Tt]ry again at (?:([A-Z][a-z]{2}) (\d{1,2})[a-z]{2}, (\d{4}) )?(\d{1,2}):(\d\d) ([AP]M)/;
/** Qwen, without a year: "The quota will reset at 12-31 09:25:00 UTC." */
const AT_UTC_DAY = /\breset at (\d\d-\d\d) (\d\d:\d\d:\d\d) UTC/;
/** Anthropic's API: "You will regain access on 2026-01-01 at 00:00 UTC." */
const ON_UTC_DATE = /\bregain access on (\d{4}-\d\d-\d\d) at (\d\d:\d\d) UTC/;

type Parser = (message: string, now: number) => number | undefined;

const afterDuration: Parser = (message, now) => {
  const match = AFTER_DURATION.exec(message);
  if (match === null) return undefined;
  const [, hours = 0, minutes = 0, seconds = 0] = match;
  return now + Number(hours) * HOUR_MS + Number(minutes) * MINUTE_MS + Math.ceil(Number(seconds)) * SECOND_MS;
};

const atLocalTime: Parser = (message, now) => {
  const match = AT_LOCAL_TIME.exec(message);
  if (match === null) return undefined;
  const [, month, day, year, hour, minute, halfOfDay] = match;
  const time = new Date(now);
  if (month !== undefined) time.setFullYear(Number(year), MONTHS.indexOf(month), Number(day));
  // The seconds are left out, so only the end of that minute is certain.
  return time.setHours((Number(hour) % 12) + (halfOfDay === "PM" ? 12 : 0), Number(minute) + 1, 0, 0);
};

const atUtcDay: Parser = (message, now) => {
  const [, day, time] = AT_UTC_DAY.exec(message) ?? [];
  if (day === undefined) return undefined;
  const year = new Date(now).getUTCFullYear();
  return [year, year + 1].map((each) => Date.parse(`${each}-${day}T${time}Z`)).find((each) => each > now);
};

const onUtcDate: Parser = (message) => {
  const [, date, time] = ON_UTC_DATE.exec(message) ?? [];
  return date === undefined ? undefined : Date.parse(`${date}T${time}Z`);
};

/** Returns the `reported` time, or else the one in an error message. A time that has passed counts as none. */
export function resetTimeOf(message: string, now: number, reported?: number): number | undefined {
  const parsed = [afterDuration, atLocalTime, atUtcDay, onUtcDate].map((parse) => parse(message, now));
  return [reported, ...parsed].find((time) => time !== undefined && time > now && time <= now + MAX_WAIT_MS);
}

/**
 * Follows Claude Code's `rate_limit_event` messages. It sends one only when the limit's state changes, so the last one
 * also explains later errors.
 */
export function claudeResetTime(): { receive: (params: unknown) => void; get: () => number | undefined } {
  let resetsAt: number | undefined;
  return {
    receive: (params) => {
      if (at(params, "message", "type") !== "rate_limit_event") return;
      const info = at(params, "message", "rate_limit_info");
      const seconds = at(info, "resetsAt");
      const isReached = at(info, "status") === "rejected" && typeof seconds === "number";
      resetsAt = isReached ? Math.ceil(seconds) * SECOND_MS : undefined;
    },
    get: () => resetsAt,
  };
}
