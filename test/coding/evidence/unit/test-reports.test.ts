/** Reads test reports, compares them, and finds the commands whose reports may hide a failure. */
import { tmpdir } from "node:os";
import { describe, expect, test } from "vitest";
import { compareReports } from "../../../../coding/manager/evidence/by-name/compare.ts";
import { findHiddenFailure } from "../../../../coding/manager/evidence/by-name/hidden-failures.ts";
import { readReports } from "../../../../coding/manager/evidence/by-name/read.ts";

async function read(content: string) {
  const { tests, gaps } = await readReports([{ label: "it", content }], tmpdir());
  return { tests: tests.map(({ name, outcome }) => `${outcome}: ${name}`), gaps };
}
const lines = (...all: string[]): string => all.join("\n");
const go = (...events: string[][]): string =>
  lines(...events.map(([Action, Test]) => JSON.stringify({ Action, Package: "p", Test })));

const JUNIT = lines(
  '<?xml version="1.0"?>',
  '<testsuites name="run"><testsuite name="Sum" failures="1">',
  '<testcase classname="Sum" name="a &lt; b"><flakyFailure/></testcase>',
  '<testcase classname="Sum" name="b"><error><![CDATA[<testcase name="c"/>]]></error></testcase>',
  '<testcase name="d"><skipped/></testcase><testcase name="e" status="notrun"/>',
  "</testsuite></testsuites>",
);
const TAP = lines(
  "> app@1.0.0 test",
  "TAP version 14",
  "    ok 1 - a \\# 1",
  "    not ok 2 - b # time=3ms",
  "      ---",
  "      output: |",
  "        ...",
  "        not ok 3 - quoted",
  "      ...",
  "    1..2",
  "not ok 1 - sum",
  "ok 2 c # SKIP slow",
  "not ok 3 d # todo",
  "1..3",
);
const GO = go(["run", "A"], ["run", "A/b"], ["fail", "A/b"], ["fail", "A"], ["run", "C"], ["pass", "C"], ["fail"]);

describe.each([
  ["JUnit XML", JUNIT, ["passed: Sum > a < b", "failed: Sum > b", "skipped: Sum > d", "skipped: Sum > e"]],
  ["TAP", TAP, ["passed: sum > a # 1", "failed: sum > b", "group: sum", "skipped: c", "skipped: d"]],
  ["go test -json", GO, ["failed: p > A/b", "group: p > A", "passed: p > C"]],
])("%s", (_format, report, tests) => {
  test("is read, also as Windows saves it", async () => {
    expect(await read(report)).toEqual({ tests, gaps: [] });
    expect(await read(`\uFEFF${report.replaceAll("\n", "\r\n")}\r\n\r\n`)).toEqual({ tests, gaps: [] });
  });

  test("has a gap wherever it is cut off", async () => {
    for (let length = 0; length < report.length; length += 1)
      expect((await read(report.slice(0, length))).gaps, `after ${length} characters`).not.toEqual([]);
  });
});

test.each([
  ["1..2\nok 1\n", "a report announces 2 tests, but has 1"],
  ["1..1\nok 1\nBail out! no database\n", "the test runner reports: no database"],
  ['<testsuite errors="1"><testcase name="a"/></testsuite>', "a report counts a failure that it does not name"],
  [go(["run", "A"], ["fail"]), "a panic, a timeout or an exit ended the tests of p early"],
  ["3 passed\n", "it cannot be read: it is not JUnit XML, TAP or the output of go test -json, in UTF-8"],
])("%j has a gap", async (report, gap) => {
  expect((await read(report)).gaps).toEqual([gap]);
});

test("a package that an older Go cannot build is a failure", async () => {
  const report = lines("FAIL\tq [build failed]", go(["run", "A"], ["pass", "A"], ["pass"]));
  expect((await read(report)).tests).toEqual(["failed: q", "passed: p > A"]);
});

test("a name has neither the checkout's path nor a memory address", async () => {
  const { tests } = await read(`1..1\nok 1 ${tmpdir()}/a.js <Sum at 0x7f3a2c1d9e50> 0xff\n`);
  expect(tests).toEqual(["passed: a.js <Sum at 0x…> 0xff"]);
});

describe("the comparison", () => {
  /** `a` passes, and `!a` fails. */
  const reportOf = (names: string, gaps: string[] = []) => ({
    tests: names
      .split(" ")
      .map((name) => ({ name: name.replace("!", ""), outcome: name.startsWith("!") ? "failed" : "passed" })),
    gaps,
    restSucceeded: true,
  });

  test.each([
    ["a !b !c", "a b !c d", "no-new-failures"],
    ["a !b", "!a b", "new-failures"],
    ["a !b", "a !b !c", "new-failures"],
    ["a !b", "a !b !b", "new-failures"],
    ["a !b !c", "a !b", "unconfirmed"],
    ["a !b b", "a !b b", "unconfirmed"],
    ["!a", "!a", "incomplete"],
  ])("of %s with %s is %s", (before, after, result) => {
    expect(compareReports(reportOf(before), reportOf(after)).result).toBe(result);
  });

  test("does not blame a change for a test that the base never reached", () => {
    expect(compareReports(reportOf("!a", ["it crashed"]), reportOf("a !b")).result).toBe("incomplete");
  });

  test("counts the names that it does not list", () => {
    const many = Array.from({ length: 40 }, (_, index) => `!t${index}`).join(" ");
    const { newlyFailing } = compareReports(reportOf("!a"), reportOf(many));
    expect([newlyFailing.count, newlyFailing.names.length]).toEqual([40, 30]);
  });
});

test.each([
  ["cd web && npm test", undefined],
  ["cargo nextest run --no-fail-fast", undefined],
  ["mvn -B test", undefined],
  ["npm run both", "several steps"],
  ["npm run unit", "several steps"],
  ["ava --tap | tee out", "several steps"],
  ["make test", "may skip later steps"],
  ["./run-tests.sh", "may skip later steps"],
  ["mvn verify", "may skip later steps"],
  ["npm test --workspaces", "may skip later steps"],
  ["cargo nextest run", "without --no-fail-fast"],
  ["npm test -- --fail-fast", "--fail-fast stops"],
  ["c8 --check-coverage ava", "may hide the result of --check-coverage"],
])("the report of %s may hide a failure: %s", (script, reason) => {
  const scripts = { test: "ava --tap", both: "npm test && xo", unit: "ava", postunit: "xo" };
  const result = { ok: false, exitCode: 1, stdout: "", stderr: "" };
  const found = findHiddenFailure({ command: ["sh", "-c", script], scriptsIn: () => scripts, result, failed: 1 });
  expect(found ?? "nothing").toContain(reason ?? "nothing");
});
