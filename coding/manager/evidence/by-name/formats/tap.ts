/** Parses the Test Anything Protocol, versions 12 to 14. Several reports may follow each other. */
import { printable } from "../../../../contract/printable.ts";
import { NAME_SEPARATOR, type ReportedTest, type TestOutcome } from "../report.ts";
import type { ReportListener, TestParser } from "./parser.ts";

/** Such as `not ok 2 - adds # TODO later`. */
const TEST_POINT = /^(?<not>not )?ok(?: +\d+)?(?: +-)?(?: +(?<text>.*))?$/s;
const PLAN = /^1\.\.(?<count>\d+)\s*(?:#.*)?$/s;
const BAIL_OUT = /^Bail out!(?<reason>.*)$/is;
const VERSION = /^TAP version \d+\s*$/;
/** What follows a description. node-tap writes a duration there. */
const DIRECTIVE = /(?:^|\s)#\s*(?<word>skip|todo|time=)/i;
const ESCAPE = /\\([\\#])/g;
const MAX_DEPTH = 100;

/** The tests at one indentation. Subtests precede the line of the test that they belong to. */
type Level = { readonly indent: number; readonly tests: ReportedTest[] };

export const isTapLine = (line: string): boolean =>
  [VERSION, PLAN, BAIL_OUT].some((pattern) => pattern.test(line)) || TEST_POINT.test(line.trimStart());

export function tapParser({ onTest, onGap }: ReportListener): TestParser {
  const levels: Level[] = [];
  let planned: number | undefined;
  let seen = 0;
  let hasBailedOut = false;
  /** The indentation of the YAML block that is open. */
  let yamlIndent: number | undefined;
  let followsTestPoint = false;

  const takeSubtests = (indent: number): ReportedTest[] => {
    const first = levels.findIndex((level) => level.indent > indent);
    return first === -1 ? [] : levels.splice(first).flatMap(({ tests }) => tests);
  };
  const addTest = (indent: number, test: ReportedTest): void => {
    const tests = withSubtests(test, takeSubtests(indent));
    if (indent === 0) {
      seen += 1;
      for (const { name, outcome } of tests) onTest(name, outcome);
      return;
    }
    if (levels.at(-1)?.indent !== indent) levels.push({ indent, tests: [] });
    if (levels.length > MAX_DEPTH) throw new Error(`its subtests are nested more than ${MAX_DEPTH} deep`);
    for (const each of tests) levels.at(-1)?.tests.push(each);
  };

  return {
    write(line) {
      const text = line.trim();
      const indent = line.length - line.trimStart().length;
      if (text === "") return;
      if (yamlIndent !== undefined && indent >= yamlIndent) {
        if (text === "..." && indent === yamlIndent) yamlIndent = undefined;
        return;
      }
      yamlIndent = followsTestPoint && text === "---" && indent > 0 ? indent : undefined;

      const test = readTestPoint(text);
      followsTestPoint = test !== undefined;
      if (test !== undefined) addTest(indent, test);
      const count = indent === 0 ? PLAN.exec(text)?.groups?.["count"] : undefined;
      if (count !== undefined) planned = (planned ?? 0) + Number(count);
      const reason = BAIL_OUT.exec(text)?.groups?.["reason"]?.trim();
      if (reason === undefined) return;
      hasBailedOut = true;
      onGap(reason === "" ? "the test runner stopped early" : `the test runner reports: ${printable(reason, 200)}`);
    },
    end() {
      if (hasBailedOut) return;
      if (planned === undefined || levels.length > 0) onGap("the test runner did not finish its report");
      else if (planned !== seen) onGap(`a report announces ${planned} tests, but has ${seen}`);
    },
  };
}

function readTestPoint(line: string): ReportedTest | undefined {
  const groups = TEST_POINT.exec(line)?.groups;
  if (groups === undefined) return undefined;
  const { not, text = "" } = groups;
  const directive = DIRECTIVE.exec(text);
  const name = text.slice(0, directive?.index).trim().replaceAll(ESCAPE, "$1");
  return { name, outcome: outcomeOf(not === undefined, directive?.groups?.["word"]?.toLowerCase()) };
}

function outcomeOf(isOk: boolean, directive: string | undefined): TestOutcome {
  if (directive === "todo") return "skipped";
  if (!isOk) return "failed";
  return directive === "skip" ? "skipped" : "passed";
}

function withSubtests(test: ReportedTest, subtests: readonly ReportedTest[]): ReportedTest[] {
  if (subtests.length === 0) return [test];
  const failsByItself = test.outcome === "failed" && !subtests.some(({ outcome }) => outcome === "failed");
  return [
    ...subtests.map(({ name, outcome }) => ({ name: `${test.name}${NAME_SEPARATOR}${name}`, outcome })),
    { name: test.name, outcome: failsByItself ? "failed" : "group" },
  ];
}
