import { expect, test } from "vitest";
import { benchLine } from "../support/line.ts";
import { repeated } from "../support/rounds.ts";

test("repeated rounds report medians, but never hide a round with failures", async () => {
  const [times, failures, lines] = [[9, 1, 4], [0, 7, 0], []];
  const [time, failed] = [
    { metric: "time", unit: "ms" },
    { metric: "failed", unit: "", aim: "0" },
  ];
  await repeated(
    3,
    (line) => lines.push(line),
    async (report) => {
      report(benchLine("load", time, times.splice(0, 1), [2]), time);
      report(benchLine("load", failed, failures.splice(0, 1)), failed);
    },
  );
  expect(lines).toEqual([
    { bench: "load", metric: "time", unit: "ms", value: 4, bare: 2, ratio: 2, n: 3, range: [1, 9], bareRange: [2, 2] },
    {
      bench: "load",
      metric: "failed",
      unit: "",
      value: 7,
      bare: null,
      ratio: null,
      n: 3,
      range: [0, 7],
      bareRange: null,
    },
  ]);
});
