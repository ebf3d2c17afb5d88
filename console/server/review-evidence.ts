/**
 * Finds what a run's steps show about a change: its tests and its reviews.
 *
 * Invariants
 * 1. Only recorded results count. The checkpoint's question, which can quote an agent, is never evidence.
 * 2. A step counts only if no agent had a turn in the worktree between it and the change's commit.
 * 3. The tone is `good` only if there is evidence, and all of it is good.
 */
import { Change, ExecResult } from "../../shared/agents/contract/workspace.ts";
import { isObject } from "../../shared/core/contract/json.ts";
import type { RunStep } from "../../shared/workflows/contract/shapes.ts";

type Tone = "good" | "warn" | "bad";
/** `output` is what a command printed. */
type Entry = { readonly tone: Tone; readonly text: string; readonly output?: string };
export type Finding = { readonly tone: Tone; readonly title: string; readonly entries: readonly Entry[] };
export type Evidence = {
  readonly tests: Finding;
  readonly verdict: Finding;
  /** The commit message that the workflow gave. */
  readonly message: string | undefined;
  /** What the agent with the last turn before the commit said. */
  readonly summary: string | undefined;
  /** The note with which the previous version of the change was denied. */
  readonly previousNote: string | undefined;
};

const TEST_NAME = /(?<![a-z])(?:(?:py|vi|unit)?tests?|checks?|jest)(?![a-z])/i;
const SCRIPTED = "[scripted] ";

const field = (value: unknown, name: string): unknown => (isObject(value) ? value[name] : undefined);
const textOf = (value: unknown, name: string): string | undefined => {
  const text = field(value, name);
  return typeof text === "string" ? text : undefined;
};
const endOf = (step: RunStep): number => step.endedAt ?? Infinity;
const worstOf = (entries: readonly Entry[]): Tone =>
  (["bad", "warn"] as const).find((tone) => entries.some((entry) => entry.tone === tone)) ?? "good";

export const changeOf = ({ kind, input }: RunStep): Change | undefined =>
  kind === "checkpoint" ? Change.safeParse(field(input, "change")).data : undefined;

/** `input` is the run's. In that of `cotal do`, `checkLabel` describes the command `check`. */
export function evidenceOf(steps: readonly RunStep[], change: Change, input?: unknown): Evidence {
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
  const isTest = (step: RunStep): boolean => TEST_NAME.test(`${step.name} ${textOf(step.input, "command")}`);
  const labelOf = (step: RunStep): string => {
    const command = textOf(step.input, "command") ?? "";
    return (command === textOf(input, "check") ? textOf(input, "checkLabel") : undefined) ?? command;
  };
  const reviews = steps.filter(
    (step) =>
      step.kind === "ask" &&
      field(field(step.input, "schema"), "approved") === "boolean" &&
      (textOf(step.input, "prompt")?.includes(change.commit) === true || (local.includes(step) && isCurrent(step))),
  );
  const before = steps.filter((step) => commit !== undefined && endOf(step) <= commit.startedAt);
  return {
    tests: testFinding(
      commands.filter(isTest).map((step) => qualify(step, commandEntry(step, labelOf(step)))),
      commands.filter((step) => !isTest(step)).map((step) => commandEntry(step, labelOf(step))),
    ),
    verdict: reviewFinding(latest(reviews).map((step) => qualify(step, reviewEntry(step)))),
    message: textOf(commit?.input, "message"),
    summary: textOf(before.findLast((step) => step.kind === "turn" && local.includes(step))?.result, "note"),
    previousNote: textOf(before.findLast((step) => changeOf(step)?.worktree === change.worktree)?.result, "note"),
  };
}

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

function testFinding(tests: readonly Entry[], others: readonly Entry[]): Finding {
  const entries = [...tests, ...others];
  if (tests.length === 0)
    return {
      tone: "warn",
      title: others.length === 0 ? "No tests were run" : "No command is named as a test",
      entries,
    };
  const tone = worstOf(tests);
  if (tone !== "good") return { tone, title: tone === "bad" ? "Failed" : "Not confirmed", entries };
  return worstOf(others) === "good"
    ? { tone, title: "Passed", entries }
    : { tone: "warn", title: "Passed, but another command did not", entries };
}

function reviewEntry({ input, result, state }: RunStep): Entry {
  const agent = textOf(input, "agent") ?? "";
  const { approved, ...rest } = isObject(result) ? result : {};
  if (typeof approved !== "boolean")
    return { tone: "warn", text: `${agent} ${state === "pending" ? "is still reviewing" : "gave no verdict"}.` };
  const remarks = Object.entries(rest).map(([name, value]) =>
    typeof value === "string" ? value : `${name}: ${JSON.stringify(value)}`,
  );
  if (approved && remarks.some((remark) => remark.startsWith(SCRIPTED)))
    return { tone: "warn", text: "The reviewer is the scripted agent, which approves without reading." };
  return { tone: approved ? "good" : "bad", text: remarks.join("\n") || `${agent} gave no reason.` };
}

function reviewFinding(entries: readonly Entry[]): Finding {
  const tone = entries.length === 0 ? "warn" : worstOf(entries);
  const isPartial = entries.some((entry) => entry.tone === "good");
  const titles = { good: "Approved", bad: "Changes requested", warn: isPartial ? "Partly reviewed" : "Not reviewed" };
  return { tone, title: titles[tone], entries };
}
