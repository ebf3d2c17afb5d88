import { expect, test } from "vitest";
import { reservedCores } from "../../../scripts/test/reservation.ts";
import { createCpuCounter } from "../../support/harness/cpu-time.ts";

const processes = (...rows: (readonly [number, number, number])[]) =>
  rows.map(([pid, parent, seconds]) => ({ pid, parent, seconds }));

test("a child counts once, before and after its parent has waited for it", () => {
  const count = createCpuCounter(10);
  expect(count(processes([12, 11, 4], [10, 1, 1], [11, 10, 2], [20, 1, 100]))).toBe(7);
  expect(count(processes([10, 1, 7], [20, 1, 200]))).toBe(7);
});

test("a process that outlives its parent counts, also after it has ended", () => {
  const count = createCpuCounter(10);
  count(processes([10, 1, 1], [11, 10, 2], [12, 11, 4]));
  expect(count(processes([10, 1, 3], [12, 1, 8], [13, 12, 16]))).toBe(27);
  expect(count(processes([10, 1, 3], [12, 1, 24]))).toBe(27);
  expect(count(processes([10, 1, 4]))).toBe(28);
});

test.each([
  ["test/a.slow.test.ts", 40, undefined],
  ["test/a.long.test.ts", 40, 0.5],
  ["test/cluster/a.long.test.ts", 80, 1],
  ["test/cluster/a.long.test.ts", undefined, Infinity],
])("%s with %s CPU seconds in 100 s reserves %s cores", (file, cpuSeconds, cores) => {
  expect(reservedCores(file, () => new Map([[file, { seconds: 100, cpuSeconds }]]))).toBe(cores);
});
