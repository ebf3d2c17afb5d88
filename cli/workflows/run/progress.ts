/** Prints a run's steps and state, once or as they happen. */
import { noteOnCtrlC } from "../../core/output/interrupt.ts";
import { agentLabel, personaLabel } from "../../../shared/agents/contract/persona-label.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { describeSubject } from "../../../shared/workflows/contract/subject.ts";
import { choicesIn } from "../../../shared/checkpoints/contract/choices.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { Run, RunStep, RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { takesAnswer, waitsForAgent } from "../../../shared/workflows/contract/waiting.ts";
import { choiceLines } from "../../checkpoints/commands/approvals.ts";
import { Exit } from "../../core/exit.ts";
import type { Item, Output } from "../../core/output/output.ts";
import { indented, oneLine } from "../../core/output/text.ts";
import { formatAge, isoTimestamp, withIsoTimestamps } from "../../core/output/time.ts";
import { shellQuote } from "../../../shared/core/shell-quote.ts";
import { budgetLines, budgetQuestionLines } from "./budget.ts";
import { heldAgentsPrinter } from "./held-agents.ts";
import { questionAsker, takesKey } from "./questions.ts";
import { answerOf } from "../../../shared/workflows/contract/answers.ts";
import { namesFor } from "../../../shared/messaging/client/presence/people.ts";
import { addressLabel } from "../../../shared/identity/contract/people.ts";
import { loadStepViews } from "./load-step-views.ts";
import type { RunContext, StepViews } from "./step-views.ts";

const DETAIL_WIDTH = 70;
const AGENT_POLL_MS = 2000;
const QUESTION_POLL_MS = 500;
const TURN_ANSWER = `'{"status":"done","note":"TEXT"}'`;
const STYLES = { pending: "yellow", ok: "green", failed: "red", cancelled: "dim", refused: "red" } as const;
/** An unfinished run keeps its latest error until it next waits, so a running one may have recovered. */
const RETRY_LABELS: Partial<Record<Run["state"], string>> = { waiting: "Retrying after ", running: "Retried after " };

export const runItem = (run: RunSummary): Item => ({ kind: "run", ...withIsoTimestamps(run, "createdAt", "endedAt") });

export function stepItem({ kind, ...step }: RunStep): Item {
  return { kind: "step", type: kind, ...withIsoTimestamps(step, "startedAt", "endedAt", "deadline") };
}

export const formatDuration = (ms: number): string => (ms < 1000 ? `${Math.max(0, ms)}ms` : formatAge(ms));

/**
 * Returns a label such as `  lint: turn fix (2)`, for the second turn named `fix` in the branch `lint`. A step's key
 * ends with `/b:BRANCH` if it is in a branch, and then `/STEP#OCCURRENCE`, counted from 0.
 */
export function stepLabel({ key, depth, kind, name }: RunStep): string {
  const [, branch, occurrence = "0"] = /(?:\/b:([^/]*))?\/[^/]*#(\d+)$/.exec(key) ?? [];
  const words = [branch && `${branch}:`, kind, name, occurrence !== "0" && `(${Number(occurrence) + 1})`];
  return "  ".repeat(depth) + oneLine(words.filter(Boolean).join(" "));
}

export const stepState = (out: Output, { state }: RunStep): string => out.style(STYLES[state], state.padEnd(9));

const labelOf = (agent: unknown): unknown => (typeof agent === "string" ? agentLabel(agent) : agent);

export type Labeller = (id: string) => string;

/** Returns a function that shows these addresses by people's names. */
export async function labellerFor(
  { session, out }: Pick<RunContext, "session" | "out">,
  ids: string[],
): Promise<Labeller> {
  const names = session === undefined || out.json ? {} : await namesFor(session, ids);
  return (id) => addressLabel(id, session?.me.principal.owner, names);
}

/** Like `stepDetail`, and says who answered a checkpoint. */
export function stepResult(step: RunStep, label: Labeller, views: StepViews): string {
  const [answer, detail] = [answerOf(step), stepDetail(step, views)];
  if (answer === undefined) return detail;
  const isBare = /^\{"approved":(?:true|false)\}$/.test(detail);
  return `${answer.verdict} by ${oneLine(label(answer.by))}${isBare ? "" : `: ${detail}`}`;
}

export const answerers = (steps: readonly RunStep[]): string[] => steps.flatMap((step) => answerOf(step)?.by ?? []);

export function stepDetail(step: RunStep, views: StepViews): string {
  const { kind, result, error, child } = step;
  const fields = isObject(result) ? result : {};
  const summaries: Record<string, unknown> = {
    spawn: labelOf(fields["agent"]),
    participant: fields["agent"],
    turn: [fields["status"], fields["note"]].filter(Boolean).join(": "),
    checkpoint: fields["value"] ?? fields["status"],
    post: "",
    request: fields["value"] ?? [fields["state"], fields["text"]].filter(Boolean).join(": "),
    child: child && `run ${child}${result === undefined ? "" : `: ${JSON.stringify(result)}`}`,
  };
  const detail = error?.message ?? summaries[kind] ?? views.summary(step) ?? result ?? "";
  return oneLine(
    keepStart(
      typeof detail === "string" ? detail.replaceAll(/[\r\n]+/g, " ") : JSON.stringify(detail),
      DETAIL_WIDTH,
      "...",
    ),
  );
}

/** Says what a pending step waits for and, for a checkpoint, how to answer it. */
export function waitingLines(runId: string, step: RunStep, views: StepViews): string[] {
  const { prompt, schema, jsonSchema, ...input } = isObject(step.input) ? step.input : {};
  const until = step.deadline === undefined ? "" : `, until ${isoTimestamp(step.deadline)}`;
  if (step.child !== undefined) return ["Waiting for a child run.", `  next: cotal run show ${step.child}`];
  if (step.held === true) {
    return [
      `Waiting for a person${until}: ${stepLabel(step).trim()} was interrupted, and its work may or may not be done.`,
      `  next: find out, then give its result: cotal run answer ${runId} ${oneLine(shellQuote(step.key))} --value JSON`,
    ];
  }
  if (step.participant !== undefined) {
    const notices = step.participant.notices.map((notice) => `Notice from the workflow: ${notice}`);
    const task = [typeof prompt === "string" ? prompt : stepLabel(step).trim(), ...notices].join("\n");
    const form = `${jsonSchema ? "matching" : "with the fields"} ${oneLine(JSON.stringify(jsonSchema ?? schema ?? {}))}`;
    const answer = (jsonSchema ?? schema) === undefined ? TURN_ANSWER : `JSON, ${form}`;
    return [
      `Waiting for ${oneLine(step.participant.id.replace(/^.*\./, ""))}, who started the run${until}: ${indented(task, 4)}`,
      `  next: cotal run answer ${runId} ${oneLine(shellQuote(step.key))} --value ${answer}`,
    ];
  }
  if (step.kind !== "checkpoint") {
    const persona = typeof input["persona"] === "string" ? personaLabel(input["persona"]) : input["persona"];
    const subject = labelOf(input["agent"]) ?? input["event"] ?? input["endpoint"] ?? persona ?? input["command"];
    return [
      `Waiting for ${stepLabel(step).trim()}${subject === undefined ? "" : ` ${oneLine(JSON.stringify(subject))}`}${until}.`,
    ];
  }
  const value = schema === undefined ? "" : ` --value JSON, with the fields ${oneLine(JSON.stringify(schema))}`;
  const [question, choices] = [
    (typeof prompt === "string" ? prompt : "") + views.question(step.input),
    choicesIn(input),
  ];
  // Unlike its name, a step's key cannot also match a later question.
  const answer = `cotal run answer ${runId} ${oneLine(shellQuote(step.key))}`;
  const deny = (fields: string): string => `${answer} --value '{"approved":false${fields}}'`;
  return [
    `Waiting for a person${until}: ${indented(question, 4)}`,
    ...(choices ? choiceLines(choices, answer, deny(',"note":"TEXT"'), deny("")) : [`  next: ${answer}${value}`]),
    ...(choices || schema !== undefined ? [] : [`  That approves. To decline: ${deny("")}`]),
  ];
}

export function printRun(out: Output, { log: _log, ...run }: Run, extra: object = {}, label: Labeller = String): void {
  const { runId, state, output, cancelledBy, parent, continuedFrom, continuedAs } = run;
  const took = run.endedAt === undefined ? "" : ` after ${formatDuration(run.endedAt - run.createdAt)}`;
  const verb = {
    running: "is running",
    waiting: "is waiting",
    paused: "is paused",
    completed: "completed",
    failed: "failed",
    cancelled: `was cancelled by ${label(cancelledBy ?? "")}`,
  };
  const lines = [
    continuedAs === undefined
      ? `Run ${runId} ${verb[state]}${took}.`
      : `Run ${runId} continued as run ${continuedAs}. The latest run ${verb[state]}${took}.`,
    ...(run.subject === undefined ? [] : [`  It is about ${describeSubject(run.subject)}.`]),
    ...(parent === undefined ? [] : [`  It is a child of run ${parent.run}.`]),
    ...(continuedFrom === undefined ? [] : [`  It continues run ${continuedFrom}.`]),
    ...errorLines(run).map((line) => `  ${line}`),
    ...budgetLines(run.budget).map((line) => `  ${line}`),
    ...(state === "completed" ? [`Output: ${JSON.stringify(output)}`] : []),
  ];
  out.item({ ...runItem(run), ...extra }, ...lines.map(oneLine));
}

function errorLines({ name, state, error }: RunSummary): string[] {
  if (error === undefined) return [];
  const [first = "", ...rest] = error.message.trimEnd().split(/\r?\n/);
  const more = rest.map((line) => `  ${line}`);
  // `cotal do` ends a task with `assert`. The message is for the user, and the program is not at fault.
  if (name === "do.js" && error.code === "L4012") return [first, ...more];
  return [
    `${RETRY_LABELS[state] ?? ""}${error.code}: ${first}`,
    ...more,
    ...(error.frame?.split("\n") ?? []),
    ...(error.next === undefined ? [] : [`next: ${error.next}`]),
  ];
}

export function reportRun(out: Output, run: Run): Exit {
  printRun(out, run);
  return run.state === "completed" ? Exit.Done : Exit.Refused;
}

/** Makes Ctrl-C say that the run continues, until the returned function is called. */
export function noteOnInterrupt(out: Output, runId: string): () => void {
  return noteOnCtrlC(out, `The run continues. Resume with: cotal run show ${runId} --follow`);
}

/** Prints progress, and on a terminal takes answers, until the run ends or pauses. Returns the command's exit code. */
export async function followRun(
  context: RunContext,
  runId: string,
  reportEnd = (run: Run): Exit => reportRun(context.out, run),
): Promise<Exit> {
  const describeFurther = (await loadStepViews()).describer();
  const { runs, session, out } = context;
  const pending = new Map<string, RunStep>();
  const ended = new AbortController();
  const hasPending = (wanted: (step: RunStep) => boolean): boolean => [...pending.values()].some(wanted);
  let budgetApproval: string | undefined;
  const askQuestions = await questionAsker(context, runId, {
    ended: ended.signal,
    isAnnounced: () => hasPending(takesKey),
    budgetApproval: () => budgetApproval,
  });
  const printHeld = heldAgentsPrinter(session, runId, out, { ended: ended.signal, withRequests: !askQuestions });
  /** Aborted and replaced when a checkpoint begins, so that its question need not wait for the next poll. */
  let announced = new AbortController();
  ended.signal.addEventListener("abort", () => announced.abort());
  const watch = async (pollMs: number, isDue: () => boolean, act?: () => Promise<void>): Promise<void> => {
    while (act !== undefined && !ended.signal.aborted) {
      const { signal } = announced;
      if (isDue()) await act();
      await pause(pollMs, signal);
    }
  };
  void watch(AGENT_POLL_MS, () => hasPending(waitsForAgent), printHeld);
  const mayAsk = (): boolean => budgetApproval !== undefined || hasPending(waitsForAgent) || hasPending(takesKey);
  const asking = watch(QUESTION_POLL_MS, mayAsk, askQuestions);
  const stopListening = noteOnInterrupt(out, runId);
  try {
    for await (const event of runs.follow(runId)) {
      if (event.kind === "log" && event.approval !== undefined) {
        budgetApproval = event.approval;
        if (askQuestions === undefined)
          out.item(event, ...budgetQuestionLines({ id: event.approval, prompt: event.text }));
      } else if (event.kind === "log") {
        out.item(event, `${"log".padEnd(9)}  ${indented(event.text, 11)}`);
        if (event.continuedAs === undefined) continue;
        // Questions and agents belong to one run.
        ended.abort();
        await asking;
        return followRun(context, event.continuedAs, reportEnd);
      } else if (event.kind === "step") {
        await printProgress(context, runId, event.step, askQuestions !== undefined);
        out.lines(...describeFurther(event.step));
        if (event.step.state === "pending") pending.set(event.step.key, event.step);
        else pending.delete(event.step.key);
        if (event.step.state === "pending" && takesKey(event.step)) {
          announced.abort();
          announced = new AbortController();
        }
      } else {
        ended.abort();
        await asking;
        return reportEnd(event.run);
      }
    }
    return Exit.Refused;
  } finally {
    stopListening();
    ended.abort();
  }
}

async function printProgress(context: RunContext, runId: string, step: RunStep, asks: boolean): Promise<void> {
  const { runs, out } = context;
  const views = await loadStepViews();
  const result = stepResult(step, await labellerFor(context, answerers([step])), views);
  out.item(stepItem(step), `${stepState(out, step)}  ${stepLabel(step)}  ${result}`.trimEnd());
  if (!takesAnswer(step) || step.state !== "pending" || out.json) return;
  // A progress event lacks the checkpoint's prompt, so read the full step. If that fails, print the hint without it.
  const pending = await readAllSteps(runs, runId, { state: "pending" }).catch(() => undefined);
  const full = pending?.steps.find(({ key }) => key === step.key);
  if (!asks || full === undefined || !takesKey(full))
    out.lines(...(await views.reports(context, runId, full)), ...waitingLines(runId, full ?? step, views));
}
