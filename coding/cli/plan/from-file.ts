/** `cotal do --plan --file`: reads the file, offers the planner where that is unsure, and finds finished tasks. */
import { basename } from "node:path";
import { titleOf } from "../../contract/plan.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, badRequest, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { oneLine, plural } from "../../../cli/core/output/text.ts";
import { hasKeyboard, readKey } from "../../../cli/workflows/run/keyboard.ts";
import { MAX_TASK_LENGTH } from "../task/task.ts";
import { HOW_TO_WRITE_A_TASK } from "./checklist/syntax.ts";
import { type FinishedTask, isSameTask } from "./earlier-plans.ts";
import { type TaskSource, limitWarnings } from "./source.ts";
import { type Origin, fitIntoPlan } from "./task-file/fit.ts";
import { originOf } from "./task-file/origin.ts";
import { type TaskFile, readTaskFile } from "./task-file/read.ts";

const MAX_FILE_BYTES = 512 * 1024;
/** The file and the titles of the latest finished tasks must fit in the planner's prompt. */
const MAX_DOCUMENT_LENGTH = 100_000;
const MAX_TITLES = 200;
const MAX_TITLE_LENGTH = 72;
/** The `# ` of a first line such as `# The goal`. */
const HEADING_MARKS = /^#+\s*/;
const USE_PLANNER = "add --use-planner to have the planner read the file";
const SKIP_OR_REPEAT = { s: "skip those tasks", a: "do them again" };

type Options = { readonly pr?: boolean; readonly usePlanner?: boolean };

export type OpenedFile = {
  readonly origin: Origin;
  readonly text: string;
  /** What the file adds to the goal. */
  readonly goal: string;
  /** What the parser may take of the goal's length. */
  readonly room: number;
  /** Undefined if the planner is to read the file. */
  readonly parsed: TaskFile | undefined;
};

const canAsk = (out: Output): boolean => !out.json && hasKeyboard();

/** Ctrl-D and `q` end the command. */
async function choose(out: Output, lines: readonly string[], choices: Record<string, string>): Promise<string> {
  const labels = Object.entries({ ...choices, q: "quit" }).map(([key, label]) => `[${key}] ${label}`);
  out.lines(...lines);
  const key = await readKey(`${labels.join("  ")}: `, [...Object.keys(choices), "q"], new AbortController().signal);
  if (key === undefined || key === "q") throw notExecuted(ErrorCode.Cancelled, "no plan was started", "edit the file");
  return key;
}

/** Runs before the space starts, so that a mistake in the file costs no time. `typed` is the goal on the command line. */
export async function openTaskFile(name: string, typed: string, options: Options, out: Output): Promise<OpenedFile> {
  const text = readTextFile(name, MAX_FILE_BYTES);
  const origin = originOf(name, text, options.pr === true);
  const parsed = options.usePlanner === true ? undefined : await parseOrOfferPlanner(text, name, out);
  const room = MAX_TASK_LENGTH - (typed === "" ? 0 : `${typed}\n\n`.length);
  const wholeGoal = parsed?.prose.replace(HEADING_MARKS, "") || `The tasks in ${basename(name)}`;
  if (parsed === undefined) return { origin, text, goal: wholeGoal, room, parsed };

  const { goal, shortened } = fitIntoPlan(parsed, { text: wholeGoal, room }, origin);
  if (parsed.ticked.length > 0) out.note(`Skipping ${plural(parsed.ticked.length, "ticked task")}.`);
  out.note(...parsed.notes.map(oneLine));
  if (shortened.length > 0)
    out.note(oneLine(`Too long for a plan, so the coders read the rest in ${origin.path}: ${shortened.join(", ")}.`));
  return { origin, text, goal, room, parsed };
}

/** Returns undefined if the user wants the planner to read the file. */
async function parseOrOfferPlanner(text: string, name: string, out: Output): Promise<TaskFile | undefined> {
  const byPlanner = { p: "have the planner read it" };
  let parsed: TaskFile;
  try {
    parsed = readTaskFile(text, name);
    if (parsed.tasks.length + parsed.ticked.length === 0)
      throw badRequest(`${name} has no open tasks`, HOW_TO_WRITE_A_TASK);
  } catch (thrown) {
    if (!isCode(thrown, ErrorCode.BadRequest)) throw thrown;
    const { message, next } = toCotalError(thrown);
    if (text.trim() === "") throw thrown;
    if (!canAsk(out)) throw badRequest(message, `${next}, or ${USE_PLANNER}`);
    await choose(out, [oneLine(`Cotal cannot read this file: ${message}.`)], byPlanner);
    return undefined;
  }
  if (parsed.tasks.length === 0) {
    const advice = parsed.doubts.length > 0 ? `${parsed.doubts[0]}; ${USE_PLANNER}` : "remove a tick, or add a task";
    throw badRequest(`${name} has no open tasks`, advice);
  }
  if (parsed.doubts.length === 0 || !canAsk(out)) return parsed;
  const doubts = limitWarnings(parsed.doubts).map((doubt) => `  ${doubt}`);
  const lines = ["Cotal may have misread the tasks or their order:", ...doubts];
  const key = await choose(out, lines, { ...byPlanner, c: "continue with the tasks as read" });
  return key === "p" ? undefined : parsed;
}

/** `finished` are the tasks that earlier plans from this file have finished. */
export async function sourceOfFile(
  opened: OpenedFile,
  finished: readonly FinishedTask[],
  out: Output,
): Promise<TaskSource> {
  const { origin, text, goal, room } = opened;
  if (opened.parsed === undefined)
    return { file: origin.path, document: documentOf(opened, finished), warnings: describeOthers(finished) };

  const all = [...opened.parsed.tasks, ...opened.parsed.ticked];
  const repeated = opened.parsed.tasks.flatMap((task) => {
    const earlier = finished.find((each) => isSameTask(task, each, all));
    return earlier === undefined ? [] : { ...earlier, id: task.id };
  });
  const others = finished.filter((earlier) => !all.some((task) => isSameTask(task, earlier, all)));
  const repeats = byOutcome(repeated).map(([outcome, tasks]) => `Already ${outcome}: ${idsOf(tasks)}.`);
  const skips = repeated.length > 0 && canAsk(out) && (await choose(out, repeats, SKIP_OR_REPEAT)) === "s";
  const repeatedIds = repeated.map(({ id }) => id);
  const parsed = skips ? readTaskFile(text, origin.name, repeatedIds) : opened.parsed;
  if (parsed.tasks.length === 0) throw badRequest(`${origin.name} has no tasks left`, "tick them, or add a task");

  const warnings = [
    ...limitWarnings(parsed.doubts),
    ...(parsed.doubts.length > 0 ? [`If the tasks or their order are wrong, start again and ${USE_PLANNER}.`] : []),
    ...limitWarnings(skips ? [] : repeats),
    ...(repeats.length > 0 && !skips ? [`This plan does those again. To skip them, tick them in ${origin.name}.`] : []),
    ...describeOthers(others),
  ];
  return { tasks: fitIntoPlan(parsed, { text: goal, room }, origin).tasks, file: origin.path, warnings };
}

const idsOf = (tasks: readonly FinishedTask[]): string => tasks.map(({ id }) => id).join(", ");

function byOutcome(tasks: readonly FinishedTask[]): [string, FinishedTask[]][] {
  const outcomes = new Set(tasks.map(({ outcome }) => outcome));
  return Array.from(outcomes, (outcome) => [outcome, tasks.filter((task) => task.outcome === outcome)]);
}

/** These cannot be matched with the file's tasks, because they were reworded or written by the planner. */
function describeOthers(finished: readonly FinishedTask[]): string[] {
  const describe = ([outcome, tasks]: [string, FinishedTask[]]): string =>
    `From this file, ${plural(tasks.length, "task")} already ${outcome}: ${tasks.map(titleOf).join("; ")}`;
  return limitWarnings(byOutcome(finished).map(describe));
}

/** What the planner is told about the file. */
function documentOf({ origin, text }: OpenedFile, finished: readonly FinishedTask[]): string {
  const isTooLong = text.length > MAX_DOCUMENT_LENGTH;
  if (isTooLong && !origin.isCommitted) {
    const problem = `${origin.name} has more than ${MAX_DOCUMENT_LENGTH} characters`;
    throw badRequest(problem, "commit the file, and with --pr push it, so that the planner can read it");
  }
  const place = origin.isCommitted
    ? `The file is ${origin.path} in the repository, so a task can refer to it for long instructions.`
    : "The coders cannot read the file, so copy each task's instructions.";
  const done = finished.map((task) => `- ${keepStart(titleOf(task), MAX_TITLE_LENGTH)}`).slice(0, MAX_TITLES);
  const leftOut =
    done.length === 0 ? [] : [`Earlier plans have finished these tasks. Leave them out:\n${done.join("\n")}`];
  return [place, ...leftOut, isTooLong ? "Read it there." : `The file:\n\n${text}`].join("\n\n");
}
