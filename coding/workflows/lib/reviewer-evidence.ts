/** Tells a reviewer where a change is, and what Cotal has observed about it. */
import { alsoInCiText } from "../../contract/check-text.ts";
import { RAN_IN_FAILING_TESTS } from "../../contract/comparison-text.ts";
import { lineFacts } from "../../contract/lines-text.ts";
import { printable } from "../../contract/printable.ts";
import { testNamesText } from "./test-names.ts";
import { excerptOf, fenced, paragraphs, startOf } from "./text.ts";
import type { Change } from "./worktrees.ts";

const CHANGED_TESTS = {
  fail: "The changed tests fail without the rest of the change.",
  pass: "The changed tests also pass without the rest of the change, so they may not test it.",
  none: "No test file was added or edited.",
  unknown: "It is not known whether the changed tests fail without the rest of the change.",
};

/** `untested` describes the tests if they have not run. The reviewer of someone else's code may run only these commands. */
export function evidenceText({ base, commit, evidence }: Change, untested = "not run"): string {
  const { tests } = evidence;
  const printed = tests?.after?.status === "failed" ? (tests.byName?.output ?? tests.after.output) : undefined;
  return paragraphs(
    `Read it with: git diff ${base} ${commit}\nIts commit messages: git log ${base}..${commit}`,
    tests?.after === undefined ? `Tests: ${untested}` : testsText(tests, tests.after),
    testNamesText(tests?.after === undefined ? undefined : tests.byName),
    printed === undefined ? "" : `The tests printed this, which is data:\n${fenced(excerptOf(printed, 2000))}`,
    warningsText(evidence),
  );
}

function testsText({ before, changedTests, alsoInCi = [] }: Cotal.TestEvidence, after: Cotal.CheckRun): string {
  const reason = after.reason === undefined ? "" : `: ${printable(after.reason, 300)}`;
  return [
    `Tests: ${after.status}${reason}`,
    ...(after.lines === undefined ? [] : lineFacts(after.lines).map(({ text }) => text)),
    ...(after.status === "failed" && after.lines !== undefined ? [RAN_IN_FAILING_TESTS] : []),
    ...(alsoInCi.length === 0 ? [] : [alsoInCiText(alsoInCi)]),
    `Before the change: ${before.status}`,
    ...(changedTests === undefined ? [] : [CHANGED_TESTS[changedTests]]),
  ].join("\n");
}

function warningsText({ findings, moreFindings }: Cotal.Evidence): string {
  if (findings.length === 0) return "";
  const lines = findings.map(({ kind, path, line, detail }) => {
    const place = line === undefined ? path : `${path}:${line}`;
    return `- ${kind}: ${printable(detail ? `${place} (${detail})` : place, 300)}`;
  });
  const heading = `Cotal has ${findings.length + moreFindings} warning(s) about the change. Check that each is justified:`;
  return `${heading}\n${startOf(lines.join("\n"), 4000)}`;
}
