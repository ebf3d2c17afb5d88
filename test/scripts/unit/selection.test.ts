/** Selects from this checkout's own test files and durations. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { estimateBatches } from "../../../scripts/test/batches.ts";
import { readDurations } from "../../../scripts/test/durations.ts";
import { select } from "../../../scripts/test/selection.ts";
import { allTestFiles } from "../../../scripts/test/suites.ts";

const filesOf = (...args: string[]) => select(args).batches.flatMap(({ files }) => files);

test("the release and feature tiers together run every file once", () => {
  expect([...filesOf("--tier=release"), ...filesOf("--tier=feature")].toSorted()).toEqual(allTestFiles());
});

test("--ci is the landing tier, which a release includes", () => {
  expect(select(["--ci"])).toEqual(select(["--tier=landing"]));
  expect(filesOf("--tier=release")).toEqual(expect.arrayContaining(filesOf("--ci")));
});

test("the nightly jobs run every file once, each in half of its time limit", () => {
  const { jobs } = parse(readFileSync(".github/workflows/tests.yml", "utf8"));
  const parts: number[] = jobs.nightly.strategy.matrix.part;
  const runs = parts.map((part) => select(["--all", `--part=${part}/${parts.length}`]).batches);
  expect(runs.flatMap((batches) => batches.flatMap(({ files }) => files)).toSorted()).toEqual(allTestFiles());
  const minutes = runs.map((batches) => estimateBatches(readDurations(), batches) / 60);
  expect(Math.max(...minutes)).toBeLessThan(jobs.nightly["timeout-minutes"] / 2);
});

test("--slice and --unsliced select different files", () => {
  const selected = [...filesOf("--slice=1"), ...filesOf("--slice=40"), ...filesOf("--unsliced")];
  expect(new Set(selected).size).toBe(selected.length);
  expect(filesOf("--slice=40")).not.toEqual([]);
  expect(filesOf("--unsliced")).toContain("test/cluster/soak.solo.long.test.ts");
});

test.each([
  [["--tier=nightly"], "use one of: landing, release, feature"],
  [["--slice=41"], "There is no part 41/40"],
  [["--all", "--part=0/2"], "There is no part 0/2"],
  [["--all", "--part=2"], "such as 2/6"],
])("%j is refused", (args, message) => {
  expect(() => select(args)).toThrow(message);
});
