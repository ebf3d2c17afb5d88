/** `cotal run answer`, `cancel`, `resume`, `migrate` and `prune`: the commands that change existing workflow runs. */
import { type Command, Option } from "commander";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import { parseDuration } from "../../../shared/workflows/language/library/duration.ts";
import { choicesIn } from "../../../shared/checkpoints/contract/choices.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { RepeatedSteps } from "../../../shared/workflows/contract/repeats.ts";
import { takesAnswer } from "../../../shared/workflows/contract/waiting.ts";
import { requireChoice } from "../../checkpoints/commands/approvals.ts";
import { Exit, UsageError } from "../../core/exit.ts";
import { jsonArgument } from "../../core/json-argument.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine, plural } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { type OperatorFlag, OPERATOR_OPTION, withRuns } from "./connect.ts";
import { hasKeyboard, readKey } from "./keyboard.ts";
import { loadReplacement } from "./program-file.ts";
import { runItem } from "./progress.ts";
import { takesKey } from "./questions.ts";

export function registerControl(run: Command): void {
  const answerCommand = run
    .command("answer <run> [checkpoint]")
    .description("Answer a checkpoint, given by its key or name. By default, whichever one is open.")
    .option("--value <json>", 'the answer: JSON, @FILE, or - for standard input (default: {"approved":true})')
    .addOption(new Option("--choice <text>", "the answer, if the checkpoint has choices").conflicts("value"));
  handle(answerCommand, answer);
  const cancelCommand = run
    .command("cancel <run>")
    .description("End a run, stop its steps and despawn its agents.")
    .option("--reason <text>", "why, for the run's record");
  handle(cancelCommand.option(...OPERATOR_OPTION), cancel);
  handle(
    run
      .command("resume <run>")
      .description("Continue a paused run.")
      .option(...OPERATOR_OPTION),
    resume,
  );
  const migrateCommand = run
    .command("migrate <run> <file>")
    .description("Replace the program of an unfinished run.")
    .option("--dry-run", "only check that the program agrees with the recorded steps")
    .option(
      "--override <keys...>",
      "allow the program to drop these spawns or answered checkpoints, or to run these finished steps again",
    );
  handle(migrateCommand, migrate);
  const pruneCommand = run
    .command("prune")
    .description(
      "Delete the finished runs of every owner, but not their messages or transcripts. Needs the operator's credential.",
    )
    .requiredOption("--older-than <age>", "time since a run ended, such as 30d or 12h");
  handle(pruneCommand, prune);
}

async function answer(
  invocation: Invocation<{ value?: string; choice?: string }>,
  runId = "",
  step?: string,
): Promise<void> {
  const { choice } = invocation.options;
  const value = choice === undefined ? await jsonArgument("--value", invocation.options.value) : { choice };
  const answered = await withRuns(invocation, async (runs) => {
    // The host refuses `null`, and an `approved` that is not a boolean.
    const lacksVerdict = value !== undefined && value !== null && !(isObject(value) && "approved" in value);
    const question = lacksVerdict ? await yesOrNoQuestion(runs, runId, step) : undefined;
    const choices = choicesIn(question?.input);
    if (choice !== undefined) requireChoice(choices, choice);
    if (question !== undefined && choices === undefined) await confirmWithoutVerdict(invocation, question.key);
    return runs.answer(runId, { step: question?.key ?? step, value });
  });
  // A checkpoint's key starts with a slash.
  const isBudgetDenied = answered.step === "budget" && isObject(value) && value["approved"] === false;
  const effect = isBudgetDenied ? "will be cancelled" : "continues";
  invocation.out.item({ kind: "answered", ...answered }, `Answered ${oneLine(answered.step)}. Run ${runId} ${effect}.`);
}

/** Returns the open checkpoint that `step` selects, if that has no schema. */
async function yesOrNoQuestion(runs: Runs, runId: string, step: string | undefined): Promise<RunStep | undefined> {
  const { steps } = await readAllSteps(runs, runId, { state: "pending" });
  const [only, other] = steps.filter((each) => takesAnswer(each) && [undefined, each.key, each.name].includes(step));
  return only !== undefined && other === undefined && takesKey(only) ? only : undefined;
}

/** A program may expect any value from a checkpoint without a schema, so the value is not refused. */
async function confirmWithoutVerdict({ options, out }: Invocation<{ value?: string }>, step: string): Promise<void> {
  const advice = `to approve, leave out --value; to deny, use --value '{"approved":false}'`;
  const message = `the value has no boolean "approved", so a program that tests value.approved takes it as a no`;
  out.notice({ kind: "notice", about: "value", step, message, next: advice }, `Warning: ${message}.`);
  if (out.json || options.value === "-" || !hasKeyboard()) return;
  const key = await readKey("Send it anyway? [y] yes  [n] no: ", ["y", "n"], new AbortController().signal);
  if (key !== "y") throw notExecuted(ErrorCode.Cancelled, "the answer was not sent", advice);
}

async function cancel(invocation: Invocation<OperatorFlag & { reason?: string }>, runId = ""): Promise<void> {
  const run = await withRuns(invocation, (runs) => runs.cancel(runId, invocation.options.reason));
  invocation.out.item(runItem(run), `Cancelled run ${runId}. Its steps and agents are being stopped.`);
}

async function resume(invocation: Invocation<OperatorFlag>, runId = ""): Promise<void> {
  invocation.out.item(runItem(await withRuns(invocation, (runs) => runs.resume(runId))), `Resumed run ${runId}.`);
}

async function migrate(
  invocation: Invocation<{ dryRun?: boolean; override?: string[] }>,
  runId = "",
  file = "",
): Promise<Exit> {
  const { options, out } = invocation;
  const program = loadReplacement(file, out);
  if (program === undefined) return Exit.Refused;
  const args = { source: program.source, dryRun: options.dryRun, overrides: options.override };
  const result = await withRuns(invocation, (runs) =>
    runs.migrate(runId, args).catch(async (thrown: unknown) => {
      const [repeats] = toCotalError(thrown).details.flatMap((detail) => RepeatedSteps.safeParse(detail).data ?? []);
      if (repeats === undefined) throw thrown;
      printRepeats(out, repeats);
      if (options.dryRun === true || out.json || !hasKeyboard()) throw thrown;
      const key = await readKey("Migrate anyway? [y] yes  [n] no: ", ["y", "n"], new AbortController().signal);
      if (key !== "y") throw thrown;
      return runs.migrate(runId, { ...args, overrides: [...(options.override ?? []), ...repeats.overrides] });
    }),
  );
  out.item(
    { kind: "migrated", ...result },
    ...result.orphans.map((key) => `The new program does not reach ${oneLine(key)} before its first new step.`),
    `Run ${runId} ${result.applied ? "now uses" : "can be migrated to"} ${oneLine(file)}.`,
  );
  return Exit.Done;
}

function printRepeats(out: Output, { steps, total }: RepeatedSteps): void {
  out.lines(
    "These steps have finished and may have changed something, but the new program does not reuse their results:",
    ...steps.map(
      ({ key, as }) => `  ${oneLine(as === undefined ? `${key} may run again` : `${key} would run again, as ${as}`)}`,
    ),
    ...(total > steps.length ? [`  and ${total - steps.length} more`] : []),
  );
}

async function prune(invocation: Invocation<{ olderThan: string }>): Promise<void> {
  const { options, out } = invocation;
  const ageMs = parseDuration(options.olderThan);
  if (Number.isNaN(ageMs)) throw new UsageError("--older-than takes a time such as 30d, 12h or 10m");
  const pruned = await withRuns({ ...invocation, options: { ...options, operator: true } }, (runs) =>
    runs.prune(ageMs),
  );
  out.item({ kind: "pruned", pruned }, `Deleted ${plural(pruned, "finished run")}.`);
  out.note(
    "Their requests, messages, A2A tasks and transcripts stay stored. To erase a customer, use cotal task erase.",
  );
}
