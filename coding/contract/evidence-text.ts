/**
 * Describes the evidence about a change to people. The workflow of `cotal review` and the web console import this file,
 * so it may use only the workflow language.
 */
import type { ChangeFinding, CheckReads, CheckRun, Evidence, TestEvidence } from "./evidence.ts";
import { alsoInCiText } from "./check-text.ts";
import { RAN_IN_FAILING_TESTS, hasOnlyOldFailures, nameFacts, namesText } from "./comparison-text.ts";
import { lineFacts } from "./lines-text.ts";
import { printable } from "./printable.ts";
import { describeReview } from "./review-text.ts";
import type { Verdict } from "./review.ts";

export type Tone = "good" | "warn" | "bad";
export type Fact = { readonly tone: Tone; readonly text: string };

const MAX_NAMED_FILES = 5;
const MAX_FINDINGS = 12;

const STATUSES: Readonly<Record<CheckRun["status"], Fact>> = {
  passed: { tone: "good", text: "passed" },
  failed: { tone: "bad", text: "FAILED" },
  flaky: { tone: "warn", text: "FLAKY" },
  unconfirmed: { tone: "warn", text: "NOT CONFIRMED" },
  "cannot-run": { tone: "bad", text: "COULD NOT RUN" },
};

const CHANGED_TESTS: Readonly<Record<NonNullable<TestEvidence["changedTests"]>, Fact>> = {
  fail: { tone: "good", text: "The changed tests fail without the rest of the change." },
  pass: { tone: "warn", text: "The changed tests also pass without the rest of the change." },
  none: { tone: "warn", text: "No test file was added or edited." },
  unknown: { tone: "warn", text: "The changed tests could not be told apart from what already failed or did not run." },
};

const FINDINGS: Readonly<Record<ChangeFinding["kind"], Fact>> = {
  secret: { tone: "bad", text: "Possible secret" },
  "conflict-marker": { tone: "bad", text: "Conflict marker" },
  "deleted-test": { tone: "warn", text: "Deleted test" },
  "skipped-test": { tone: "warn", text: "Skipped test" },
  "check-configuration": { tone: "warn", text: "Edit to how the tests run" },
  "nested-repository": { tone: "warn", text: "Nested repository, added as plain files" },
  "not-searched": { tone: "warn", text: "Too large to search for secrets and skipped tests" },
  "left-out": { tone: "warn", text: "Left out, because the preparation or the tests created it" },
};

function countsText(counts: CheckRun["counts"]): string {
  const parts = Object.entries(counts ?? {}).flatMap(([name, count]) => (count > 0 ? `${count} ${name}` : []));
  return parts.length === 0 ? "" : ` [${parts.join(", ")}]`;
}

export function checkFact({ status, reason, counts }: CheckRun, command?: string): Fact {
  const { tone, text } = STATUSES[status];
  const what = `${text}${command === undefined ? "" : ` (${printable(command, 200)})`}${countsText(counts)}`;
  return { tone, text: reason === undefined ? what : `${what}: ${printable(reason, 300)}` };
}

/** Describes how the tests ended on a change. With only old failures, that is neither a pass nor a plain failure. */
export function resultFact(tests: TestEvidence, after: CheckRun, command?: string): Fact {
  if (!hasOnlyOldFailures(tests)) return checkFact(after, command);
  const { result, reason = "", stillFailing } = tests.byName ?? {};
  const count = stillFailing?.count ?? 0;
  const label = command === undefined ? "" : ` (${printable(command, 200)})`;
  const old = `${label} [${count} still ${count === 1 ? "fails" : "fail"}]`;
  if (result === "no-new-failures") return { tone: "warn", text: `NO NEW FAILURES${old}` };
  return { tone: "warn", text: `FAILED as before, and NOT CONFIRMED${old}: ${printable(reason, 400)}` };
}

/** Names the tests whose results differ. If all passed before, every test that the output names fails newly. */
export function testNameFacts({ before, after, byName }: TestEvidence): Fact[] {
  if (after === undefined) return [];
  if (byName !== undefined) return nameFacts(byName);
  const { status, failures: names = [], counts } = after;
  if (before.status !== "passed" || status !== "failed" || names.length === 0) return [];
  return [{ tone: "bad", text: `Newly failing: ${namesText({ count: counts?.failed || names.length, names })}` }];
}

function suiteFacts({ suites = [] }: CheckRun): Fact[] {
  return suites.map((suite) => {
    const { tone, text } = checkFact({ ...suite, output: "" }, suite.command);
    return { tone, text: `Suite: ${text}` };
  });
}

function filesText({ count, paths }: CheckReads["unnoticed"]): string {
  const named = paths.slice(0, MAX_NAMED_FILES).map((path) => printable(path));
  return `${named.join(", ")}${count > named.length ? ` and ${count - named.length} more` : ""}`;
}

/** Says which changed files the check did not use, unless the facts about lines already do. */
function readFacts({ status, reads, lines }: CheckRun): Fact[] {
  if (reads === undefined) return [];
  const isCodeCovered = lines !== undefined && lines.total + lines.notMeasured.length > 0;
  const named = (lines?.notMeasured ?? []).map(({ path }) => path);
  const hasOthers = reads.unnoticed.paths.some((path) => !named.includes(path));
  const none = { count: 0, paths: [] };
  const lists = [
    ["Changed source that the check never read (by access times)", isCodeCovered ? none : reads.unreadSource],
    ["Changed tests that the check never read (by access times)", reads.unreadTests],
    ["Broken in a scratch copy, and the check still succeeded", hasOthers ? reads.unnoticed : none],
  ] as const;
  const warnings = lists.flatMap(([title, files]): Fact | [] =>
    files.count === 0 ? [] : { tone: "warn", text: `${title}: ${filesText(files)}` },
  );
  if (warnings.length > 0 || status === "unconfirmed" || isCodeCovered) return warnings;
  if (lines !== undefined) return [{ tone: "good", text: "The change adds or edits no executable line." }];
  const text = reads.observedBy.includes("broken-files")
    ? "The check fails in a scratch copy when the changed files are broken. It may not have run every changed line."
    : "The changed files were read during the check (by access times). It may not have run every changed line.";
  return [{ tone: "good", text }];
}

/** The facts about the tests, other than their result on the change itself. */
export function comparisonFacts(tests: TestEvidence): Fact[] {
  const { before, after, changedTests, alsoInCi = [] } = tests;
  const when = before.reused === true ? "Before the change, as recorded earlier" : "Before the change";
  // A check that was stopped, or never started, does not show that a test failed.
  const hasFailed = before.status === "failed" && (before.exitCode !== undefined || before.reason === undefined);
  const tone = hasFailed || before.status === "passed" ? "good" : "warn";
  const text = `${when}: ${hasFailed ? `failed${countsText(before.counts)}` : checkFact(before).text}`;
  const isInDoubt = tests.byName?.result === "unconfirmed";
  return [
    ...testNameFacts(tests),
    ...(after === undefined ? [] : suiteFacts(after)),
    ...(after?.lines === undefined ? [] : lineFacts(after.lines)),
    ...(hasOnlyOldFailures(tests) && after?.lines !== undefined
      ? [{ tone: "warn", text: RAN_IN_FAILING_TESTS } as const]
      : []),
    ...(alsoInCi.length === 0 ? [] : [{ tone: "warn", text: alsoInCiText(alsoInCi) } as const]),
    { tone, text },
    ...(changedTests === undefined ? [] : [CHANGED_TESTS[changedTests]]),
    ...(after === undefined ? [] : readFacts(isInDoubt ? { ...after, status: "unconfirmed" } : after)),
  ];
}

/** The facts that are not about the tests' results. */
export function findingFacts({ refusal, findings, moreFindings }: Evidence, limit = Infinity): Fact[] {
  const rank = ({ kind }: ChangeFinding): number => (FINDINGS[kind].tone === "bad" ? 0 : 1);
  const worstFirst = findings.toSorted((a, b) => rank(a) - rank(b));
  const listed = worstFirst.slice(0, limit).map(({ kind, path, line, detail }): Fact => {
    const where = `${printable(path)}${line === undefined ? "" : `:${line}`}`;
    return { ...FINDINGS[kind], text: `${FINDINGS[kind].text}: ${where}${detail ? ` (${printable(detail)})` : ""}` };
  });
  const more = findings.length - listed.length + moreFindings;
  return [
    ...(refusal ? [{ tone: "bad", text: `A Git hook refused the commit's ${refusal.of}.` } as const] : []),
    ...listed,
    ...(more > 0 ? [{ tone: "warn", text: `And ${more} more such findings.` } as const] : []),
  ];
}

/** Returns the lines that a question about a change states. What agents wrote is confined to one line each. */
export function describeEvidence(evidence: Evidence | undefined, review: Verdict | undefined): string[] {
  const verdict = review === undefined ? [] : describeReview(review);
  if (evidence === undefined) return verdict;
  const { tests, message } = evidence;
  return [
    `Tests: ${tests?.after === undefined ? "NOT RUN" : resultFact(tests, tests.after, tests.command).text}`,
    ...(tests === undefined ? [] : comparisonFacts(tests).map(({ text }) => `  ${text}`)),
    ...verdict,
    ...findingFacts(evidence, MAX_FINDINGS).map(({ text }) => `Warning: ${text}`),
    ...(message === undefined ? [] : [`Commit: ${printable(message.split("\n")[0] ?? "", 200)}`]),
  ];
}
