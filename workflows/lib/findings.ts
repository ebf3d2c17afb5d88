/** Asks a reviewer for its findings, and runs the tests that it attaches to them. */
import { asStepError } from "./errors.ts";
import { endOf, startOf } from "./text.ts";
import { type Change, type Check, discardLaterEdits, tryTests } from "./worktrees.ts";

type Finding = Cotal.ReviewFinding;
/** What is reviewed, and the command that tests it. */
export type Subject = { readonly change: Change; readonly check: Check };

const MAX_FEEDBACK_LENGTH = 8000;
const MAX_TEXT_LENGTH = 2000;
const MAX_PATH_LENGTH = 1024;
const MAX_FINDINGS = 20;
/** Each may need several runs of the whole check. */
export const MAX_TESTS = 5;

/** Models use many words for these. Any other severity is blocking, so that no objection is lost. */
const MINOR_SEVERITIES = ["minor", "nit", "low", "info", "suggestion", "non-blocking"];
const TEXT_FIELDS = ["text", "message", "description"];
/** Such as `./` in `./test/sum.test.js`. */
const CURRENT_DIRECTORY = /^\.\//;

/** The schema has no `findings`, so that a reviewer which gives only a verdict keeps working. */
export async function review(reviewer: Cotal.Agent, prompt: string, subject: Subject): Promise<Cotal.Verdict> {
  const schema = { approved: "boolean", feedback: "string" } as const;
  const answer = await ask(reviewer, { name: "review", prompt, schema, attempts: 3 });
  await discardLaterEdits(subject.change.worktree, subject.change);
  const verdict = { approved: answer.approved, feedback: endOf(answer.feedback, MAX_FEEDBACK_LENGTH) };
  const findings = readFindings((answer as Record<string, unknown>)["findings"]);
  return findings.length === 0 ? verdict : explained({ ...verdict, findings: await tryFindings(findings, subject) });
}

/** A refusal that none of its findings accounts for is an opinion of its own. */
export function explained(verdict: Cotal.Verdict): Cotal.Verdict {
  const { approved, findings = [] } = verdict;
  const isExplained = findings.some(({ severity, status }) => severity === "blocking" || status === "reproduced");
  if (approved || isExplained) return verdict;
  const refusal: Finding = {
    status: "opinion",
    severity: "blocking",
    text: "The reviewer refuses the change as a whole.",
  };
  return { ...verdict, findings: [...findings, refusal] };
}

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);
const isText = (value: unknown): value is string => typeof value === "string" && value.trim() !== "";
const pathOf = (text: string): string => startOf(text.trim().replace(CURRENT_DIRECTORY, ""), MAX_PATH_LENGTH - 1);

function readFindings(given: unknown): Finding[] {
  if (given === undefined || given === null || given === "") return [];
  const all = listIn(given).map((each) => readFinding(each));
  if (all.length <= MAX_FINDINGS) return all;
  const isBlocking = ({ severity }: Finding): boolean => severity === "blocking";
  const worstFirst = [...all.filter((each) => isBlocking(each)), ...all.filter((each) => !isBlocking(each))];
  const rest = worstFirst.slice(MAX_FINDINGS);
  const severity = rest.some((each) => isBlocking(each)) ? "blocking" : "minor";
  const text = `The reviewer has ${rest.length} more findings, which are only in its answer.`;
  return [...worstFirst.slice(0, MAX_FINDINGS), { status: "opinion", severity, text }];
}

/** Some models write a list as JSON text, or a single finding without a list. */
function listIn(given: unknown): unknown[] {
  if (Array.isArray(given)) return given;
  if (typeof given !== "string") return [given];
  try {
    const parsed: unknown = JSON.parse(given);
    return Array.isArray(parsed) ? parsed : [given];
  } catch {
    return [given];
  }
}

/** A finding of an unexpected shape is shown as it was written. */
function readFinding(given: unknown): Finding {
  const fields = isRecord(given) ? given : { text: given };
  const { file, severity, test } = fields;
  const text = TEXT_FIELDS.map((name) => fields[name]).find((value) => isText(value)) ?? JSON.stringify(given);
  const line = Number(fields["line"]);
  const isMinor = isText(severity) && MINOR_SEVERITIES.includes(severity.trim().toLowerCase());
  return {
    status: "opinion",
    severity: isMinor ? "minor" : "blocking",
    ...(isText(file) ? { file: pathOf(file) } : {}),
    ...(isText(file) && Number.isSafeInteger(line) && line > 0 ? { line } : {}),
    text: startOf(String(text), MAX_TEXT_LENGTH),
    ...readTest(test),
  };
}

function readTest(test: unknown): Pick<Finding, "test" | "trial"> {
  if (test === undefined || test === null || test === "") return {};
  const { path, code } = isRecord(test) ? test : { path: null, code: null };
  return isText(path) && isText(code)
    ? { test: { path: pathOf(path), code } }
    : { trial: notRun("it lacks a path or code") };
}

const notRun = (reason: string): Cotal.TestTrial => ({ result: "not-run", reason, output: "" });

async function tryFindings(findings: readonly Finding[], { change, check }: Subject): Promise<Finding[]> {
  const attached = findings.flatMap(({ test }) => test ?? []);
  const firstWithPath = (path: string): Cotal.AddedFile | undefined => attached.find((test) => test.path === path);
  const tests = attached.filter((test) => firstWithPath(test.path) === test).slice(0, MAX_TESTS);
  const trials = await tryOrExplain(change, check, tests, { onBase: true });

  return findings.map((finding) => {
    const { test } = finding;
    if (test === undefined) return finding;
    const index = tests.findIndex(({ path, code }) => path === test.path && code === test.code);
    const isRepeated = firstWithPath(test.path)?.code !== test.code;
    const reason = isRepeated ? "another finding's test has the same path" : `only ${MAX_TESTS} tests are run`;
    const trial = trials[index] ?? notRun(reason);
    return { ...finding, status: statusOf(trial), trial };
  });
}

function statusOf({ result }: Cotal.TestTrial): Finding["status"] {
  if (result === "fails") return "reproduced";
  return result === "not-run" ? "opinion" : "not-reproduced";
}

/** Returns one trial for each test. If the step fails, as with a manager of an earlier release, none has run. */
export async function tryOrExplain(
  change: Change,
  check: Check,
  tests: Parameters<typeof tryTests>[2],
  options: Parameters<typeof tryTests>[3],
): Promise<Cotal.TestTrial[]> {
  if (tests.length === 0) return [];
  if (check === null) return tests.map(() => notRun("the project has no test command"));
  try {
    const trials = await tryTests(change, check, tests, options);
    return tests.map((_test, index) => trials[index] ?? notRun("the manager returned no result"));
  } catch (error) {
    return tests.map(() => notRun(startOf(asStepError(error).message, 300)));
  }
}
