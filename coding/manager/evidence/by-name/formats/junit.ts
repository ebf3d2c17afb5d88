/** Parses JUnit XML. */
import sax from "sax";
import { NAME_SEPARATOR, type TestOutcome } from "../report.ts";
import type { ReportListener, TestParser } from "./parser.ts";

type Attributes = Readonly<Record<string, string | undefined>>;
type Suite = { readonly name: string; readonly claimsFailure: boolean; hasFailedTest: boolean; hasOwnError: boolean };
type Case = { readonly name: string; outcome: TestOutcome };

const SUITE_TAGS = new Set(["testsuites", "testsuite"]);
const FAILURE_TAGS = new Set(["failure", "error"]);
/** CTest and GoogleTest give the outcome in the attribute `status`. */
const STATUSES: ReadonlyMap<string, TestOutcome> = new Map([
  ["fail", "failed"],
  ["failed", "failed"],
  ["notrun", "skipped"],
  ["disabled", "skipped"],
  ["skipped", "skipped"],
]);

export function junitParser({ onTest, onGap }: ReportListener): TestParser {
  const parser = sax.parser(true);
  const suites: Suite[] = [];
  let testCase: Case | undefined;
  let hasSuite = false;

  const openSuite = (tag: string, { name = "", failures, errors }: Attributes): void => {
    const claimsFailure = Number(failures) > 0 || Number(errors) > 0;
    // The name of the root is that of the runner, or of the run.
    suites.push({ name: tag === "testsuite" ? name : "", claimsFailure, hasFailedTest: false, hasOwnError: false });
    hasSuite = true;
  };
  const report = (name: string, outcome: TestOutcome): void => {
    onTest(name, outcome);
    if (outcome === "failed") for (const suite of suites) suite.hasFailedTest = true;
  };
  const closeSuite = (): void => {
    const suite = suites.at(-1);
    if (suite?.hasOwnError === true) report(joinNames(suites.map(({ name }) => name)), "failed");
    if (suite?.claimsFailure === true && !suite.hasFailedTest) onGap("a report counts a failure that it does not name");
    suites.pop();
  };

  // oxlint-disable-next-line unicorn/prefer-add-event-listener -- sax has only such properties.
  parser.onerror = (error) => {
    throw new Error(`it is not valid XML (${error.message.split("\n")[0]})`);
  };
  parser.onopentag = ({ name: tag, attributes }) => {
    const suite = suites.at(-1);
    if (SUITE_TAGS.has(tag)) openSuite(tag, attributes as Attributes);
    else if (tag === "testcase") testCase = openCase(suites, attributes as Attributes);
    else if (FAILURE_TAGS.has(tag) && testCase !== undefined) testCase.outcome = "failed";
    else if (FAILURE_TAGS.has(tag) && suite !== undefined) suite.hasOwnError = true;
    else if (tag === "skipped" && testCase?.outcome === "passed") testCase.outcome = "skipped";
  };
  parser.onclosetag = (tag) => {
    if (SUITE_TAGS.has(tag)) closeSuite();
    if (tag !== "testcase" || testCase === undefined) return;
    report(testCase.name, testCase.outcome);
    testCase = undefined;
  };
  return {
    write: (line) => void parser.write(`${line}\n`),
    end() {
      parser.close();
      if (!hasSuite) throw new Error("it has no element testsuite");
    },
  };
}

function openCase(suites: readonly Suite[], { classname = "", name = "", status = "" }: Attributes): Case {
  const fullName = joinNames([...suites.map((suite) => suite.name), classname, name]);
  return { name: fullName, outcome: STATUSES.get(status) ?? "passed" };
}

/** Many runners repeat the name of the suite as that of the class. */
function joinNames(names: readonly string[]): string {
  const given = names.map((name) => name.trim()).filter((name) => name !== "");
  return given.filter((name, index) => name !== given[index - 1]).join(NAME_SEPARATOR);
}
