/**
 * Finds what a run's steps show about a change: its tests and its reviews.
 *
 * Invariants
 * 1. Only recorded results count. The checkpoint's question, which can quote an agent, is never evidence, and nor is
 *    the `evidence` of the change that the workflow passed to it. Its `review` cannot hide a recorded objection.
 * 2. A step counts only if no agent had a turn in the worktree between it and the change's commit.
 * 3. The tone is `good` only if there is evidence, and all of it is good.
 */
import { hasOnlyOldFailures } from "../../contract/comparison-text.ts";
import { type Fact, type Tone, comparisonFacts, resultFact, findingFacts } from "../../contract/evidence-text.ts";
import type { CheckLines, CheckStatus, TestEvidence } from "../../contract/evidence.ts";
import { findingLine, findingTone, outcomeOf, sameProgramText } from "../../contract/review-text.ts";
import type { Verdict } from "../../contract/review.ts";
import { Change, ExecResult } from "../../contract/workspace.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { agentLabel } from "../../../shared/agents/contract/persona-label.ts";

/** `output` is what a command printed. */
type Entry = Fact & { readonly output?: string };
export type Finding = { readonly tone: Tone; readonly title: string; readonly entries: readonly Entry[] };
export type Evidence = {
  readonly tests: Finding;
  /** The changed lines that the last check did not run. */
  readonly notRun: CheckLines["notRun"];
  readonly verdict: Finding;
  /** What the manager found in the change, such as a secret. */
  readonly warnings: readonly Fact[];
  /** Sentences that the user must confirm before approving. */
  readonly objections: readonly string[];
  readonly message: string | undefined;
  /** The branch that the change is for. */
  readonly target: string | undefined;
  /** The note with which the previous version of the change was denied. */
  readonly previousNote: string | undefined;
};

const TITLES: Readonly<Record<CheckStatus, string>> = {
  passed: "Passed",
  failed: "Failed",
  flaky: "Flaky",
  unconfirmed: "Not confirmed",
  "cannot-run": "Could not run",
};
const NO_TESTS = "No tests were run";
const NOT_REVIEWED = "Not reviewed";
const UNKNOWN = "Unknown";
const SCRIPTED = "[scripted] ";

const field = (value: unknown, name: string): unknown => (isObject(value) ? value[name] : undefined);
const textOf = (value: unknown, name: string): string | undefined => {
  const text = field(value, name);
  return typeof text === "string" ? text : undefined;
};
const endOf = (step: RunStep): number => step.endedAt ?? Infinity;
const worstOf = (entries: readonly { readonly tone: Tone }[]): Tone =>
  (["bad", "warn"] as const).find((tone) => entries.some((entry) => entry.tone === tone)) ?? "good";

const changeOf = ({ kind, input }: RunStep): Change | undefined =>
  kind === "checkpoint" ? Change.safeParse(field(input, "change")).data : undefined;

/** `input` is the run's. In that of `cotal do`, `check` names the test command and `checkLabel` describes it. */
export function evidenceOf(steps: readonly RunStep[], change: Change, input?: unknown, review?: Verdict): Evidence {
  const handles = new Map(
    steps.filter(({ kind }) => kind === "spawn").map(({ result }) => [textOf(result, "agent"), result]),
  );
  const isInWorktree = (step: RunStep): boolean => {
    const agent = textOf(step.input, "agent");
    return field(agent === undefined ? step.input : handles.get(agent), "worktree") === change.worktree;
  };
  const local = steps.filter((step) => ["turn", "ask", "exec", "diff"].includes(step.kind) && isInWorktree(step));
  const isCommit = ({ kind, result }: RunStep): boolean => kind === "diff" && field(result, "commit") === change.commit;
  const commit = local.findLast(isCommit);
  /** The other work in the worktree from `step` to the commit, or from the commit to `step`. */
  const between = (step: RunStep, last: RunStep): RunStep[] => {
    const [from, to] = [Math.min(step.startedAt, last.startedAt), Math.max(endOf(step), endOf(last))];
    return local.filter((other) => other !== step && !isCommit(other) && other.startedAt < to && endOf(other) > from);
  };
  const isCurrent = (step: RunStep): boolean =>
    commit !== undefined && between(step, commit).every(({ kind }) => kind !== "turn" && kind !== "diff");
  /** What ran after `step` and before the commit is part of the change, and `step` did not see it. */
  const qualify = (step: RunStep, entry: Entry): Entry => {
    const later = commit && between(step, commit).find((other) => other.startedAt < endOf(commit));
    if (entry.tone !== "good" || later === undefined) return entry;
    return { ...entry, tone: "warn", text: `${entry.text} (then ${later.name ?? later.kind} could change files)` };
  };

  const commands = latest(local.filter((step) => step.kind === "exec" && isCurrent(step)));
  const isTest = (step: RunStep): boolean => textOf(step.input, "command") === textOf(input, "check");
  const labelOf = (step: RunStep): string =>
    (isTest(step) ? textOf(input, "checkLabel") : undefined) ?? textOf(step.input, "command") ?? "";
  const reviews = steps.filter(
    (step) =>
      step.kind === "ask" &&
      field(field(step.input, "schema"), "approved") === "boolean" &&
      (textOf(step.input, "prompt")?.includes(change.commit) === true || (local.includes(step) && isCurrent(step))),
  );
  const before = steps.filter((step) => commit !== undefined && endOf(step) <= commit.startedAt);
  const observed = local
    .filter((step) => isCommit(step) && field(step.result, "base") === change.base)
    .flatMap(({ result }) => Change.safeParse(result).data?.evidence ?? []);
  const tests = testFinding(
    observed.flatMap((each) => each.tests ?? []),
    commands.filter(isTest).map((step) => qualify(step, commandEntry(step, labelOf(step)))),
    commands.filter((step) => !isTest(step)).map((step) => commandEntry(step, labelOf(step))),
  );
  const recorded = latest(reviews).map((step) => qualify(step, reviewEntry(step)));
  const overruled = recorded.filter(({ tone }) => tone === "bad" && review?.approved === true);
  const verdict = review === undefined ? reviewFinding(recorded) : passedReview(review, overruled);
  const warnings = [
    ...new Map(observed.flatMap((each) => findingFacts(each)).map((fact) => [fact.text, fact])).values(),
  ];
  const isDoubtful = tests.tone !== "good" && ![NO_TESTS, UNKNOWN].includes(tests.title);
  return {
    tests,
    notRun: observed.findLast((each) => each.tests?.after !== undefined)?.tests?.after?.lines?.notRun ?? [],
    verdict,
    warnings,
    objections: [
      ...(isDoubtful ? [`Tests: ${tests.title.toLowerCase()}.`] : []),
      ...(verdict.tone === "bad" ? [objectionOf(verdict)] : []),
      ...(warnings.length > 1 ? [`The change has ${warnings.length} warnings.`] : warnings.map(({ text }) => text)),
    ],
    message: observed.at(-1)?.message ?? textOf(commit?.input, "message"),
    target: textOf(commit?.result, "target"),
    previousNote: textOf(before.findLast((step) => changeOf(step)?.worktree === change.worktree)?.result, "note"),
  };
}

const objectionOf = ({ title }: Finding): string =>
  title === NOT_REVIEWED ? "The reviewer could not review the change." : "The reviewer asked for changes.";

/** Of steps that repeat each other, keeps the last. */
const latest = (steps: readonly RunStep[]): RunStep[] => [
  ...new Map(steps.map((step) => [JSON.stringify([step.name, step.input]), step])).values(),
];

function commandEntry({ state, result, error }: RunStep, label: string): Entry {
  const ended = ExecResult.safeParse(result).data;
  if (ended === undefined)
    return { tone: "warn", text: `${label}: ${state === "pending" ? "still running" : (error?.message ?? state)}` };
  const { ok, exitCode, stopped, stdout, stderr } = ended;
  const how = stopped === undefined ? `exit code ${exitCode}` : `stopped (${stopped})`;
  return { tone: ok ? "good" : "bad", text: `${label}: ${how}`, output: `${stdout}\n${stderr}`.trim() };
}

const titleOfOldFailures = ({ byName }: TestEvidence): string =>
  byName?.result === "no-new-failures" ? "Failed, but no new failures" : "Failed as before, and not confirmed";

/** Returns the last result of each command that `cotal.diff` ran, with any earlier failure on the same commit. */
function typedResults(runs: readonly TestEvidence[]): Finding[] {
  return [...new Map(runs.map((run) => [run.command, run])).values()].flatMap((last) => {
    if (last.after === undefined) return [];
    const failure = runs.find(
      ({ command, after }) => command === last.command && /^(?:failed|flaky)$/.test(after?.status ?? ""),
    );
    const disagrees = last.after.status === "passed" && failure?.after !== undefined;
    const after = disagrees
      ? {
          status: "flaky" as const,
          reason: "an earlier run on this commit failed",
          output: failure.after?.output ?? "",
        }
      : last.after;
    const result = { ...resultFact(last, after, last.command), output: last.byName?.output ?? after.output };
    const title = hasOnlyOldFailures(last) ? titleOfOldFailures(last) : TITLES[after.status];
    return { tone: result.tone, title, entries: [result, ...comparisonFacts(last)] };
  });
}

/** `runs` are those of `cotal.diff`, and the entries those of `cotal.exec`. */
function testFinding(runs: readonly TestEvidence[], tests: readonly Entry[], others: readonly Entry[]): Finding {
  const typed = typedResults(runs);
  const entries = [...typed.flatMap((each) => each.entries), ...tests, ...others];
  if (typed.length + tests.length === 0) {
    if (worstOf(others) === "bad") return { tone: "bad", title: "A command failed", entries };
    return { tone: "warn", title: others.length === 0 ? NO_TESTS : UNKNOWN, entries };
  }
  const tone = worstOf([...typed, ...tests]);
  const worst = typed.find((each) => each.tone === tone);
  if (tone !== "good" && worst !== undefined) return { ...worst, entries };
  if (tone !== "good") return { tone, title: tone === "bad" ? "Failed" : "Not confirmed", entries };
  return worstOf(others) === "good"
    ? { tone, title: "Passed", entries }
    : { tone: "warn", title: "Passed, but another command did not", entries };
}

function reviewEntry({ input, result, state }: RunStep): Entry {
  const agent = agentLabel(textOf(input, "agent") ?? "");
  if (!isObject(result) || typeof result["approved"] !== "boolean")
    return { tone: "warn", text: `${agent} ${state === "pending" ? "is still reviewing" : "gave no verdict"}.` };
  return verdictEntry(result, agent);
}

function verdictEntry({ approved, ...rest }: Record<string, unknown>, agent: string): Entry {
  const remarks = Object.entries(rest).map(([name, value]) =>
    typeof value === "string" ? value : `${name}: ${JSON.stringify(value)}`,
  );
  if (approved === true && remarks.some((remark) => remark.startsWith(SCRIPTED)))
    return { tone: "warn", text: "The reviewer is the scripted agent, which approves without reading." };
  return { tone: approved === true ? "good" : "bad", text: remarks.join("\n") || `${agent} gave no reason.` };
}

/** `overruled` are the recorded objections that the workflow's own `review` leaves out. */
function passedReview(review: Verdict, overruled: readonly Entry[]): Finding {
  const { feedback, findings = [], sameProgram } = review;
  const outcome = outcomeOf(review);
  const own = verdictEntry(
    { approved: outcome === "approved" || outcome === "not-reproduced", feedback },
    "The reviewer",
  );
  const summary = reviewFinding([own, ...overruled]);
  const entries = [
    ...summary.entries,
    ...findings.map((finding) => ({ tone: findingTone(finding), text: findingLine(finding) })),
    ...(sameProgram === undefined ? [] : [{ tone: "warn" as const, text: sameProgramText(sameProgram) }]),
  ];
  if (outcome === "not-reviewed") return { tone: "bad", title: NOT_REVIEWED, entries };
  const isDismissed = outcome === "not-reproduced" && summary.tone === "good";
  return isDismissed ? { tone: "warn", title: "No objection upheld", entries } : { ...summary, entries };
}

function reviewFinding(entries: readonly Entry[]): Finding {
  const tone = entries.length === 0 ? "warn" : worstOf(entries);
  const isPartial = entries.some((entry) => entry.tone === "good");
  const titles = { good: "Approved", bad: "Changes requested", warn: isPartial ? "Partly reviewed" : NOT_REVIEWED };
  return { tone, title: titles[tone], entries };
}
