/**
 * Describes one step of a task or a plan in the user's words.
 *
 * A project's `do.js` may be any program. So a step's name only chooses
 * the words, and its result alone decides the state.
 */
import { stripVTControlCharacters } from "node:util";
import { agentLabel } from "../../../shared/agents/contract/persona-label.ts";
import { notCopiedText } from "../../contract/check-text.ts";
import { checkFact, resultFact, testNameFacts } from "../../contract/evidence-text.ts";
import type { CheckRun, TestEvidence } from "../../contract/evidence.ts";
import { hasReviewed } from "../../contract/review-answer.ts";
import { TestTrials, Verdict } from "../../contract/review.ts";
import { Change, ExecResult, LandResult } from "../../contract/workspace.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { answerOf } from "../../../shared/workflows/contract/answers.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { takesAnswer } from "../../../shared/workflows/contract/waiting.ts";
import type { Stage } from "./stage.ts";

export type StepText = Pick<Stage, "state" | "text" | "quote" | "detail" | "answeredBy">;

/** Steps of these kinds only contain other steps, or pass values between them. */
const UNSHOWN_KINDS = new Set(["parallel", "race", "fanOut", "once", "defer", "signal", "receive", "child", "despawn"]);
const MAX_DETAIL_LINES = 10;
const MAX_FAILURE_LINES = 5;
const TEST_STATES = { good: "done", warn: "warning", bad: "failed" } as const;

const TRIAL_RESULTS = {
  fails: "failed",
  passes: "passed",
  flaky: "flaky",
  "does-not-build": "did not build",
  "not-run": "not run",
} as const;

/** What the task is doing during a step, by `KIND NAME`. */
const ACTIVITIES: Readonly<Record<string, string>> = {
  "diff base": "Preparing the worktree",
  "diff prepare": "Preparing the worktree",
  "diff change": "Committing the change",
  "diff test": "Testing the change",
  "diff result": "Testing the whole plan",
  "diff quick-check": "Running a quick check",
  "diff edits": "Looking for your edits",
  "diff restore": "Restoring the worktree",
  "diff rebase": "Moving the work onto newer commits",
  "diff add-tests": "Adding the reviewer's tests",
  "call try-tests": "Running other agents' tests on the change",
  "call pull-request": "Reading the pull request",
  "call status": "Setting the commit's status",
  "land land": "Delivering the change",
  "call reserve": "Choosing a manager",
  "call use-repository": "Waiting for the repository's manager",
  "call repository": "Checking that a pull request can be opened",
  "call feedback": "Following the pull request",
  "call standby": "Stopping an agent until it is needed",
  "call end": "Watching the pull request",
  "call comment": "Writing a comment",
  "call remove": "Removing a worktree",
};

/** What an agent is doing during a step, by `KIND NAME`. */
const AGENT_ACTIVITIES: Readonly<Record<string, string>> = {
  "turn code": "coding",
  "ask message": "writing the commit message",
  "ask find-rule": "checking your note for a lasting rule",
  "ask review": "reviewing",
  "ask confirm": "reading the results of its tests",
  "ask propose": "planning",
};

/** Returns undefined for a step that is not worth a line. `program` is the name of its agent's program, if known. */
export function describeStep(step: RunStep, program?: string): StepText | undefined {
  if (UNSHOWN_KINDS.has(step.kind)) return undefined;
  if (step.state === "pending")
    return takesAnswer(step)
      ? { state: "waiting", text: "Waiting for an answer" }
      : { state: "running", text: activityOf(step, program) };
  if (step.state === "ok") return describeResult(step);
  const what =
    step.agent === undefined ? activityOf(step) : `${roleOf(step)}'s ${step.kind === "spawn" ? "start" : "turn"}`;
  if (step.state !== "cancelled") return { state: "failed", text: `${what} failed`, detail: step.error?.message };
  // A question or a wait is withdrawn whenever something else ends it first.
  const wasWork = ["turn", "ask", "diff", "exec", "land"].includes(step.kind);
  return wasWork ? { state: "info", text: `${what} was cancelled` } : undefined;
}

/** Such as "The coder". */
export const roleOf = ({ agent = "agent" }: RunStep): string => `The ${agentLabel(agent)}`;

function activityOf(step: RunStep, program?: string): string {
  const { kind, name = kind } = step;
  if (kind === "spawn") return `Starting the ${name}`;
  if (kind === "turn" || kind === "ask")
    return `${program ?? roleOf(step)} is ${AGENT_ACTIVITIES[`${kind} ${name}`] ?? `working on ${name}`}`;
  if (kind === "sleep") return "Waiting";
  return ACTIVITIES[`${kind} ${name}`] ?? `Running the step ${name}`;
}

function describeResult(step: RunStep): StepText | undefined {
  const { kind, name = kind, result } = step;
  switch (kind) {
    case "turn":
      return describeTurn(step);
    case "ask":
      return describeAnswer(step);
    case "checkpoint":
      return describeDecision(step);
    case "diff": {
      const change = Change.safeParse(result).data;
      return change && describeDiff(name, change);
    }
    case "exec": {
      const exec = ExecResult.safeParse(result).data;
      return exec && describeCommand(name, exec);
    }
    case "call": {
      const tried = name === "try-tests" ? TestTrials.safeParse(result).data : undefined;
      return tried && describeTrials(tried);
    }
    case "land": {
      const landing = LandResult.safeParse(result).data;
      return landing && describeLanding(landing);
    }
    default:
      return undefined;
  }
}

const textIn = (record: unknown, field: string): string | undefined =>
  isObject(record) && typeof record[field] === "string" && record[field].trim() !== "" ? record[field] : undefined;

function describeTurn(step: RunStep): StepText {
  if (isObject(step.result) && step.result["questions"] !== undefined)
    return { state: "info", text: `${roleOf(step)} has a question` };
  const quote = textIn(step.result, "note");
  return textIn(step.result, "status") === "done"
    ? { state: "done", text: `${roleOf(step)} finished`, quote }
    : { state: "warning", text: `${roleOf(step)} did not finish`, quote };
}

function describeAnswer(step: RunStep): StepText | undefined {
  if (step.name === "message" || step.name === "find-rule") return undefined;
  if (step.name === "confirm") return { state: "info", text: `${roleOf(step)} read the results of its tests` };
  if (step.name === "propose") return { state: "info", text: `${roleOf(step)} proposed tasks` };
  const verdict = step.name === "review" ? Verdict.safeParse(step.result).data : undefined;
  if (verdict === undefined) return { state: "info", text: `${roleOf(step)} answered` };
  if (isObject(step.result) && hasReviewed(step.result) === false)
    return {
      state: "warning",
      text: `${roleOf(step)} could not review the change`,
      detail: textIn(verdict, "feedback"),
    };
  // Whether the findings count is known only once their tests have run.
  const findings = isObject(step.result) && Array.isArray(step.result["findings"]) ? step.result["findings"].length : 0;
  if (findings > 0) {
    const text = `${roleOf(step)} has ${findings} ${findings === 1 ? "finding" : "findings"}`;
    return { state: "info", text, quote: textIn(verdict, "feedback") };
  }
  return verdict.approved
    ? { state: "done", text: `${roleOf(step)} approved`, quote: textIn(verdict, "feedback") }
    : { state: "warning", text: `${roleOf(step)} asks for changes`, detail: textIn(verdict, "feedback") };
}

function describeTrials({ trials }: TestTrials): StepText {
  const counts = Object.entries(TRIAL_RESULTS).flatMap(([wanted, text]) => {
    const { length } = trials.filter(({ result }) => result === wanted);
    return length === 0 ? [] : `${length} ${text}`;
  });
  const state = trials.some(({ result }) => result === "fails") ? "warning" : "info";
  return { state, text: `Other agents' tests on the change: ${counts.join(", ")}` };
}

function describeDecision(step: RunStep): StepText {
  const answer = answerOf(step);
  if (answer === undefined) return { state: "warning", text: "The question expired" };
  const note = textIn(step.result, "note");
  const value = isObject(step.result) && isObject(step.result["value"]) ? step.result["value"] : {};
  const choice = textIn(value, "choice");
  const texts = { approved: "Approved", answered: "Answered", denied: note === undefined ? "Declined" : "Sent back" };
  // A note on the coder's question is its answer.
  const verdict = step.name === "question" && note !== undefined ? "answered" : answer.verdict;
  return {
    state: "info",
    text: value["edited"] === true ? "Opened the worktree" : texts[verdict],
    quote: choice !== undefined && note !== undefined ? `${choice}\n${note}` : (choice ?? note),
    answeredBy: answer.by,
  };
}

function describeDiff(name: string, { evidence, files }: Change): StepText | undefined {
  const { tests, refusal, conflicts = [], setup = [] } = evidence ?? {};
  const label = name === "quick-check" ? `Quick check (${tests?.command})` : "Tests";
  if (name === "base") {
    const prepared = "Prepared the worktree";
    if (tests === undefined) return { state: "info", text: prepared, detail: setup.join("; ") || undefined };
    const before = describeTests(`${prepared}. Tests before the change`, tests.before);
    const notCopied = tests.notCopied && `${notCopiedText(tests.notCopied)} To copy one, list it in .worktreeinclude.`;
    return { ...before, detail: [setup.join("; "), before.detail, notCopied].filter(Boolean).join("\n") || undefined };
  }
  if (tests?.after !== undefined) return describeChangeTests(label, tests, tests.after);
  if (tests !== undefined) return describeTests(`${label} before the change`, tests.before);
  if (name === "rebase") {
    // The work may have been there already.
    const text = "The work is now based on the newest commit";
    return conflicts.length === 0
      ? { state: "info", text }
      : { state: "warning", text: `${text}, with conflicts`, detail: lastLines(conflicts.join("\n")) };
  }
  if (name !== "change") return undefined;
  if (refusal !== undefined)
    return {
      state: "failed",
      text: `A Git hook refused the commit's ${refusal.of}`,
      detail: lastLines(refusal.output),
    };
  return files.length === 0 ? { state: "warning", text: "No file was changed" } : undefined;
}

function describeChangeTests(label: string, tests: TestEvidence, after: CheckRun): StepText {
  if (tests.byName === undefined || after.status !== "failed") return describeTests(label, after);
  const { tone, text } = resultFact(tests, after);
  const output = tone === "bad" ? lastLines(tests.byName.output ?? after.output) : undefined;
  const detail = [output ?? [], testNameFacts(tests).map((fact) => fact.text)].flat().join("\n");
  return { state: TEST_STATES[tone], text: `${label}: ${text}`, detail };
}

function describeTests(label: string, run: CheckRun): StepText {
  const { tone, text } = checkFact(run);
  const count = run.status === "passed" && (run.counts?.skipped ?? 0) === 0 ? run.counts?.passed : undefined;
  return {
    state: TEST_STATES[tone],
    text: `${label}: ${count ? `${count} passed` : text}`,
    detail: tone === "bad" ? failureDetail(run) : undefined,
  };
}

/** Some test runners end with counters, so the last lines alone would not say which tests failed. */
function failureDetail({ output, failures = [] }: CheckRun): string | undefined {
  const end = lastLines(output);
  const unnamed = failures.filter((name) => end?.includes(name) !== true);
  if (unnamed.length === 0) return end;
  const more = unnamed.length > MAX_FAILURE_LINES ? ["More tests failed."] : [];
  return [end ?? [], unnamed.slice(0, MAX_FAILURE_LINES).map((name) => `Failed: ${name}`), more].flat().join("\n");
}

/** An exit code of 0 does not show that anything was tested, so it gets no tick. */
function describeCommand(name: string, { ok, exitCode, stopped, stdout, stderr }: ExecResult): StepText {
  const text = `The step ${name} ${stopped === undefined ? `exited with ${exitCode}` : `was stopped (${stopped})`}`;
  return ok ? { state: "info", text } : { state: "failed", text, detail: lastLines(`${stdout}\n${stderr}`) };
}

function describeLanding({ landed, url, pushed, tests = "passed", detail }: LandResult): StepText {
  if (!landed && url === undefined && pushed === undefined)
    return { state: "failed", text: "The change did not land", detail: lastLines(detail ?? "") };
  const text = landed ? "The change landed" : `The change was pushed${url === undefined ? "" : ` to ${url}`}`;
  if (tests === "passed") return { state: "done", text };
  // A change whose tests fail after a rebase lands only if they fail on the branch too.
  const result = tests === "failed" ? "NO NEW FAILURES" : checkFact({ status: tests, output: "" }).text;
  return { state: "warning", text: `${text}. Tests after its rebase: ${result}` };
}

function lastLines(text: string): string | undefined {
  const lines = plainLines(text);
  const omitted = lines.length > MAX_DETAIL_LINES ? [`[${lines.length - MAX_DETAIL_LINES} earlier lines omitted]`] : [];
  return [...omitted, ...lines.slice(-MAX_DETAIL_LINES)].join("\n") || undefined;
}

/** Splits a command's output into the lines that are not blank, without colours. */
export function plainLines(output: string): string[] {
  return stripVTControlCharacters(output)
    .split(/[\r\n]+/)
    .map((line) => line.trimEnd())
    .filter((line) => line !== "");
}
