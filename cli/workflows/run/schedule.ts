/** `cotal run schedule`: starts runs on a cron schedule. */
import { basename, parse } from "node:path";
import type { Command } from "commander";
import { sanitizeToken } from "../../../shared/core/contract/channels.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import type { LanguageOption } from "../../../shared/workflows/contract/language.ts";
import type { Schedule } from "../../../shared/workflows/contract/shapes.ts";
import { enterProject } from "../../core/connection/project-space.ts";
import { Exit } from "../../core/exit.ts";
import { jsonArgument } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import type { Item } from "../../core/output/output.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { isoTimestamp, withIsoTimestamps } from "../../core/output/time.ts";
import { ME, assertUsesSignIn, signedInOwner } from "../../../shared/local/sign-in/sign-in.ts";
import { type Invocation, handle } from "../../program.ts";
import { budgetOption, formatBudget } from "./budget.ts";
import { type OperatorFlag, OPERATOR_OPTION, inProject, withProjectRuns, withRuns } from "./connect.ts";
import { languageOption, loadProgram } from "./program-file.ts";
import { INPUT_OPTION } from "./start.ts";

type SetOptions = LanguageOption &
  BudgetOption & {
    cron: string;
    name?: string;
    timeZone?: string;
    input?: string;
    overlap?: boolean;
  };

export function registerSchedule(run: Command): void {
  const schedule = run.command("schedule").description("Start runs on a cron schedule.");
  const setCommand = schedule
    .command("set <file>")
    .description("Create or replace a schedule. It stores a copy of the program.")
    .requiredOption("--cron <expression>", "when to start a run: five fields, or six starting with seconds")
    .option("--name <name>", "name of the schedule (default: the file's name without its extension)")
    .option("--time-zone <zone>", "an IANA time zone, such as Europe/Berlin (default: this machine's)")
    .option(...INPUT_OPTION)
    .option("--overlap", "start a run even while the previous one is unfinished")
    .addOption(budgetOption("each run"))
    .addOption(languageOption())
    .addHelpText("after", examples('run schedule set report.js --cron "0 9 * * mon-fri"'));
  handle(setCommand, set);
  handle(
    schedule
      .command("list")
      .description("List schedules.")
      .option(...OPERATOR_OPTION),
    list,
  );
  const deleteCommand = schedule
    .command("delete <name>")
    .description("Delete a schedule. Its runs continue.")
    .option("--owner <owner>", "whose schedule to delete, as an admin (default: me)");
  handle(deleteCommand, remove);
}

const itemOf = (schedule: Schedule): Item => ({
  kind: "schedule",
  ...withIsoTimestamps(schedule, "nextAt", "replacedAt"),
  failures: schedule.failures && withIsoTimestamps(schedule.failures, "firstAt", "lastAt"),
});
const nextOf = ({ nextAt }: Schedule): string => (nextAt === undefined ? "never" : isoTimestamp(nextAt));

async function set(invocation: Invocation<SetOptions>, file = ""): Promise<Exit> {
  const { options, out } = invocation;
  const { cron, overlap, language, timeZone = Intl.DateTimeFormat().resolvedOptions().timeZone } = options;
  const input = await jsonArgument("--input", options.input);
  const program = loadProgram(file, out, language);
  if (program === undefined) return Exit.Refused;
  const schedule = options.name ?? sanitizeToken(parse(file).name);
  const args = { schedule, source: program.source, name: basename(file), input, cron, timeZone, overlap, language };
  await enterProject(options, out);
  const [saved, project] = await withProjectRuns(
    invocation,
    async (runs, workspace) => [await runs.setSchedule({ ...args, budget: options.budget }), workspace] as const,
  );
  out.item(
    { ...itemOf(saved), project },
    `Saved the schedule ${schedule} (${oneLine(timeZone)}). Its next run starts at ${nextOf(saved)}${inProject(project)}.`,
  );
  return Exit.Done;
}

async function list(invocation: Invocation<OperatorFlag>): Promise<void> {
  const { out } = invocation;
  const schedules = await withRuns(invocation, (runs) => runs.schedules());
  for (const schedule of schedules) out.item(itemOf(schedule));
  const rows = schedules.map((each) => {
    // `skipped` is the reason why no run started when one was last due.
    const last = each.skipped === undefined ? (each.lastRunId ?? "-") : `skipped: ${each.skipped}`;
    const budget = each.budget === undefined ? "-" : formatBudget(each.budget);
    return [each.schedule, each.name, each.cron, each.timeZone, nextOf(each), last, each.createdBy, budget].map(
      oneLine,
    );
  });
  out.lines(
    ...tableWithHeader(
      ["schedule", "program", "cron", "time zone", "next run", "last run", "created by", "budget"],
      rows,
    ),
  );
  out.lines(...schedules.flatMap(failureLines));
  if (rows.length === 0) out.note("No schedules. Create one with: cotal run schedule set FILE --cron EXPRESSION");
}

function failureLines({ schedule, failures }: Schedule): string[] {
  if (failures === undefined) return [];
  const { count, firstAt, runId } = failures;
  const times = count === 1 ? "once, at" : `${count} times in a row, since`;
  const next = runId === undefined ? "Its run could not start." : `See: cotal run show ${runId}`;
  return [oneLine(`The schedule ${schedule} has failed ${times} ${isoTimestamp(firstAt)}. ${next}`)];
}

async function remove(invocation: Invocation<{ owner?: string }>, name = ""): Promise<void> {
  const { owner } = invocation.options;
  if (owner === ME) assertUsesSignIn(invocation.target());
  const deleted = await withRuns(invocation, async (runs) =>
    runs.deleteSchedule(name, { owner: owner === ME ? await signedInOwner(invocation.target()) : owner }),
  );
  invocation.out.item({ ...itemOf(deleted), deleted: true }, `Deleted the schedule ${name}.`);
}
