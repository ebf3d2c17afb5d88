import { describe, expect, test } from "vitest";
import { checkEndToEnd } from "../../../scripts/check/end-to-end.ts";
import { checkSchedule } from "../../../scripts/check/schedule.ts";
import { memoryTree } from "../../../scripts/check/tree.ts";
import { affectedPaths } from "../../../scripts/test/changed.ts";
import type { Entry } from "../../../scripts/test/durations.ts";
import {
  LANDING_BUDGET_SECONDS,
  MAIN_FILES,
  RELEASE_FILES,
  filesInTier,
  tiersOf,
} from "../../../scripts/test/tiers.ts";

type Entries = Readonly<Record<string, Entry>>;

const tiersWith = (entries: Entries) => tiersOf(Object.keys(entries), new Map(Object.entries(entries)));

describe("tiers", () => {
  // Leaves 20 s of the landing tier, in which slow files of 50 s fit.
  const main = { "test/main.test.ts": { seconds: LANDING_BUDGET_SECONDS - 20 } };

  test("every landing runs the cheapest slow files that fit", () => {
    const tiers = tiersWith({
      ...main,
      "test/a.slow.test.ts": { seconds: 30 },
      "test/b.slow.test.ts": { seconds: 25 },
      "test/c.slow.long.test.ts": { seconds: 5 },
      "test/d.slow.long.test.ts": { seconds: 40 },
      "test/e.long.test.ts": { seconds: 1 },
    });
    expect([...tiers.values()]).toEqual(["landing", "release", "landing", "landing", "feature", "feature"]);
    expect(filesInTier(tiers, "release")).toHaveLength(4);
    expect(filesInTier(tiers, "feature")).toEqual(["test/d.slow.long.test.ts", "test/e.long.test.ts"]);
  });

  test("a file that mostly waits is cheaper than a shorter one that computes", () => {
    const tiers = tiersWith({
      ...main,
      "test/computes.slow.test.ts": { seconds: 18, cpuSeconds: 30 },
      "test/waits.slow.test.ts": { seconds: 40, cpuSeconds: 2 },
    });
    expect([...tiers.values()]).toEqual(["landing", "release", "landing"]);
  });

  test("a new slow file runs at every landing, and displaces a measured one", () => {
    const tiers = tiersWith({
      ...main,
      "test/old.slow.test.ts": { seconds: 25 },
      "test/new.slow.test.ts": {},
      "test/new.slow.long.test.ts": {},
      "test/container/new.slow.test.ts": {},
    });
    expect([...tiers.values()]).toEqual(["landing", "release", "landing", "feature", "release"]);
  });
});

describe("the check of the schedule", () => {
  const named = Object.fromEntries([...MAIN_FILES, ...RELEASE_FILES].map((file) => [file, { seconds: 1 }]));
  const problemsWith = (entries: Entries) => {
    const files = Object.fromEntries(Object.keys(entries).map((file) => [file, ""]));
    return checkSchedule(memoryTree({ ...files, "test/durations.json": JSON.stringify(entries) })).problems;
  };

  test.each([
    ["test/a.test.ts", 2000, "The main files take"],
    ["test/a/unit/deeper/a.test.ts", 1, "belongs to no project"],
    ["shared/a.test.ts", 1, "belongs to no project"],
  ])("rejects %s with %i s", (file, seconds, problem) => {
    expect(problemsWith({ ...named, [file]: { seconds } })).toEqual([expect.stringContaining(problem)]);
  });

  test("requires the files that a tier names", () => {
    const { "test/fuzz/fuzz.long.test.ts": _removed, ...others } = named;
    expect(problemsWith(named)).toEqual([]);
    expect(problemsWith(others)).toEqual([expect.stringContaining("test/fuzz/fuzz.long.test.ts does not exist")]);
  });
});

describe("the check of end-to-end tests", () => {
  const problemsWith = (file: string, source: string, others = {}) =>
    checkEndToEnd(memoryTree({ "shared/pools/a.ts": "", [file]: source, ...others }), {
      pools: { file, title: "works" },
    }).problems;
  const WORKS = `test("a pool works", () => {});`;

  test("requires a test for a new feature", () => {
    expect(problemsWith("test/a.test.ts", WORKS)).toEqual([]);
    expect(problemsWith("test/a.test.ts", WORKS, { "cli/polls/a.ts": "" })).toEqual([
      expect.stringContaining("polls has no end-to-end test"),
    ]);
  });

  test.each([
    ["a unit test", "test/unit/a.test.ts", WORKS],
    ["another title", "test/a.test.ts", `test("a pool fails", () => "works");`],
    ["a skipped test", "test/a.test.ts", `test.skip("a pool works", () => {});`],
    ["a long case", "test/a.test.ts", `test("a pool works", { tags: "long" }, () => {});`],
    ["a test in a long group", "test/a.test.ts", `describe("d", { tags: ["long"] }, () => { ${WORKS} });`],
  ])("does not accept %s", (_what, file, source) => {
    expect(problemsWith(file, source)).toEqual([expect.stringContaining("the feature pools names")]);
  });
});

test.each([
  ["shared/pools/client/worker.ts", ["test/pools/"]],
  ["shared/pools/contract.ts", ["test/pools/", "test/upgrade/"]],
  ["coding/manager/land.ts", ["test/coding/"]],
  ["services/manager/runner/main.ts", ["test/agent-programs/", "test/agents/", "test/requests/"]],
  ["Dockerfile", ["test/container/", "test/deploy/"]],
  ["test/support/messaging/fanout.ts", ["test/messaging/"]],
  ["test/pools/crash.slow.test.ts", ["test/pools/crash.slow.test.ts"]],
  ["LICENSE", []],
])("a change of %s selects %j", (file, paths) => {
  expect(affectedPaths([file])).toEqual(paths);
});
