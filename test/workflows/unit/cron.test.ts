/** When schedules are due on the days on which the clocks change. */
import { expect, test } from "vitest";
import { nextTick } from "../../../shared/workflows/cron.ts";

const MINUTE = 60_000;
const DAY = 1440 * MINUTE;

function ticksBetween(cron: string, timeZone: string, from: number, to: number): number[] {
  const ticks = [];
  for (let at = nextTick({ cron, timeZone }, from); at <= to; at = nextTick({ cron, timeZone }, at)) ticks.push(at);
  return ticks;
}

test.each([
  ["2027-03-27T12:00Z", ["2027-03-27T13:30", "2027-03-28T01:00", "2027-03-28T12:30", "2027-03-29T00:30"]],
  ["2027-10-30T12:00Z", ["2027-10-30T12:30", "2027-10-31T00:30", "2027-10-31T13:30", "2027-11-01T01:30"]],
])("a schedule for 02:30 and 14:30 in Berlin runs once each night after %s", (start, expected) => {
  const from = Date.parse(start);
  const ticks = ticksBetween("30 2,14 * * *", "Europe/Berlin", from, from + 2 * DAY);
  expect(ticks.map((at) => new Date(at).toISOString().slice(0, 16))).toEqual(expected);
});

const CHANGES = [
  ["Europe/Berlin", "2027-03-28T01:00Z"],
  ["Europe/Berlin", "2027-10-31T01:00Z"],
  ["America/New_York", "2027-03-14T07:00Z"],
  ["America/New_York", "2027-11-07T06:00Z"],
  // At midnight.
  ["America/Santiago", "2025-09-07T04:00Z"],
  ["America/Santiago", "2025-04-06T03:00Z"],
  ["America/Havana", "2025-11-02T05:00Z"],
  // By half an hour, and by two hours.
  ["Australia/Lord_Howe", "2025-10-04T15:30Z"],
  ["Australia/Lord_Howe", "2025-04-05T15:00Z"],
  ["Antarctica/Troll", "2025-03-30T01:00Z"],
  ["Antarctica/Troll", "2025-10-26T01:00Z"],
];

const PATTERNS: [string, (hour: number, minute: number) => boolean][] = [
  ["30 2 * * *", (hour, minute) => hour === 2 && minute === 30],
  ["@daily", (hour, minute) => hour === 0 && minute === 0],
  ["15,45 0-3,23 * * *", (hour, minute) => (hour <= 3 || hour === 23) && minute % 30 === 15],
  ["30 2-14/12 * * *", (hour, minute) => hour % 12 === 2 && minute === 30],
  ["0 */2 * * *", (hour, minute) => hour % 2 === 0 && minute === 0],
  ["0 */20 1,2 * * * *", (hour, minute) => (hour === 1 || hour === 2) && minute % 20 === 0],
];

/** Watches a wall clock minute by minute, and is due when it first reaches or passes a time that matches. */
function watchClock(timeZone: string, from: number, to: number) {
  const format = new Intl.DateTimeFormat("sv", { timeZone, dateStyle: "short", timeStyle: "short" });
  const wallAt = (at: number) => Date.parse(`${format.format(at).replace(" ", "T")}Z`);
  const minutes = [];
  let reached = wallAt(from);
  for (let at = from + 5 * MINUTE; at <= to; at += 5 * MINUTE) {
    const passed = [];
    for (const wall = wallAt(at); reached < wall;) passed.push(new Date((reached += MINUTE)));
    minutes.push({ at, passed });
  }
  return (matches) =>
    minutes
      .filter(({ passed }) => passed.some((wall) => matches(wall.getUTCHours(), wall.getUTCMinutes())))
      .map(({ at }) => at);
}

test.each(CHANGES)("in %s around %s, each named time is due once, whenever the host asks", (timeZone, time) => {
  const change = Date.parse(time);
  const dueTimes = watchClock(timeZone, change - DAY, change + 2 * DAY);
  for (const [cron, matches] of PATTERNS) {
    const expected = dueTimes(matches);
    expect([cron, ticksBetween(cron, timeZone, change - DAY, change + 2 * DAY)]).toEqual([cron, expected]);
    for (let now = change - 130 * MINUTE; now < change + 130 * MINUTE; now += 13 * MINUTE)
      expect([cron, now, nextTick({ cron, timeZone }, now)]).toEqual([cron, now, expected.find((at) => at > now)]);
  }
});

test.each(CHANGES)("in %s around %s, a schedule for every hour keeps its interval", (timeZone, time) => {
  const from = Date.parse(time) - 180 * MINUTE;
  const expected = Array.from({ length: 24 }, (_, index) => from + (index + 1) * 15 * MINUTE);
  for (const cron of ["*/15 * * * *", "0,15,30,45 0-23 * * *"])
    expect([cron, ticksBetween(cron, timeZone, from, from + 360 * MINUTE)]).toEqual([cron, expected]);
});

test.each([
  ["0 9 * * mon#1", "2027-02-01T09:00Z"],
  ["0 0 13 * fri", "2027-01-08T00:00Z"],
  ["  0 0 L FEB *", "2027-02-28T00:00Z"],
  ["@weekly", "2027-01-10T00:00Z"],
  ["7 0 0 1 1 * 2030", "2030-01-01T00:00:07Z"],
])("the days of %s keep their meaning", (cron, expected) => {
  expect(nextTick({ cron, timeZone: "UTC" }, Date.UTC(2027, 0, 5))).toBe(Date.parse(expected));
});
