import { expect, test } from "vitest";
import { checkSchedule } from "../../../scripts/check/schedule.ts";
import { memoryTree } from "../../../scripts/check/tree.ts";
import type { Entry } from "../../../scripts/test/durations.ts";
import { FIXED_FILES, filesInSlice, scheduleOf, sliceNumbers } from "../../../scripts/test/schedule.ts";

const FILES = Array.from({ length: 10 }, (_, index) => `test/m${index}.long.test.ts`);
const RECORDED = scheduleOf(FILES, new Map(), new Map(FILES.map((file) => [file, 300])));

test("a slice takes files until it has ten minutes", () => {
  expect(sliceNumbers(RECORDED).map((slice) => filesInSlice(RECORDED, slice).length)).toEqual([0, 6, 4]);
});

test("a file of over ten minutes shares its slice with those that fit beside it", () => {
  const schedule = scheduleOf(FILES, new Map(), new Map(FILES.map((file, index) => [file, index === 0 ? 700 : 300])));
  expect(filesInSlice(schedule, 2)).toEqual(FILES.slice(0, 5));
});

test("a new file gets a slice and no duration, and moves no other file", () => {
  const added = "test/a.long.test.ts";
  expect(scheduleOf([added, ...FILES], RECORDED)).toEqual(new Map([...RECORDED, [added, { seconds: null, slice: 3 }]]));
});

test.each([
  [400, 2],
  [700, 4],
])("a file that now takes %i s is in slice %i, and moves no other file", (seconds, slice) => {
  const file = "test/m1.long.test.ts";
  expect(scheduleOf(FILES, RECORDED, new Map([[file, seconds]]))).toEqual(
    new Map([...RECORDED, [file, { seconds, slice }]]),
  );
});

function problemsWith(entries: Readonly<Record<string, Entry>>, slice = "1"): readonly string[] {
  const all = { ...Object.fromEntries(FIXED_FILES.map((file) => [file, { seconds: 1 }])), ...entries };
  const files = Object.fromEntries(Object.keys(all).map((file) => [file, ""]));
  return checkSchedule(memoryTree({ ...files, "test/durations.json": JSON.stringify(all), ".ci/slice": slice }))
    .problems;
}

test.each([
  ["test/a.test.ts", 1000, "The fixed part takes"],
  ["test/a.slow.test.ts", 900, "Slice 2 takes 900 s"],
  ["test/a/unit/deeper/a.test.ts", 1, "belongs to no project"],
  ["shared/a.test.ts", 1, "belongs to no project"],
])("the check rejects %s with %i s", (file, seconds, problem) => {
  expect(problemsWith({ [file]: { seconds } })).toEqual([expect.stringContaining(problem)]);
});

test("the check requires the current slice to exist", () => {
  const entries = { "test/a.test.ts": { seconds: 60 }, "test/a.slow.test.ts": { seconds: 600 } };
  expect(problemsWith(entries, "2\n")).toEqual([]);
  expect(problemsWith(entries, "3\n")).toEqual([".ci/slice must name one of the slices 1, 2"]);
});
