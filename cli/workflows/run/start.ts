/** `cotal run start` and `fork`: start a run and show its progress. */
import { basename } from "node:path";
import type { Command } from "commander";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import type { LanguageOption } from "../../../shared/workflows/contract/language.ts";
import type { Started } from "../../../shared/workflows/contract/shapes.ts";
import { enterProject } from "../../core/connection/project-space.ts";
import { Exit } from "../../core/exit.ts";
import { jsonArgument } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import { type Invocation, handle } from "../../program.ts";
import { budgetOption } from "./budget.ts";
import { inProject, withProjectRuns } from "./connect.ts";
import { languageOption, loadProgram, loadReplacement } from "./program-file.ts";
import { followRun, runItem } from "./progress.ts";

type Options = { readonly key?: string; readonly detach?: boolean };

export const INPUT_OPTION = [
  "--input <json>",
  "the value of cotal.input: JSON, @FILE, or - for standard input",
] as const;

export function registerStart(run: Command): void {
  const startCommand = run
    .command("start <file>")
    .description("Start a run and show its progress until it ends.")
    .option(...INPUT_OPTION)
    .option("--seed <text>", "seed for random(), randomInt() and pick()")
    .addOption(budgetOption())
    .addOption(languageOption())
    .addHelpText(
      "after",
      examples("run start review.js", "run start review.js --input @task.json --key pr-42 --detach"),
    );
  const forkCommand = run
    .command("fork <run> <step>")
    .description("Start a new run that reuses a run's results from before a step, given by its name or key.")
    .option("--file <file>", "use this program instead of the run's")
    .option("--override <keys...>", "reuse steps that these clean-ups may undo, or repeat these child runs");
  for (const command of [startCommand, forkCommand]) {
    command
      .option("--key <key>", "makes the command safe to repeat: the same key gives the same run")
      .option("-d, --detach", "print the run's id and return at once");
  }
  handle(startCommand, start);
  handle(forkCommand, fork);
}

async function start(
  invocation: Invocation<Options & LanguageOption & BudgetOption & { input?: string; seed?: string }>,
  file = "",
): Promise<Exit> {
  const { options, out } = invocation;
  const input = await jsonArgument("--input", options.input);
  const { key, seed, language, budget } = options;
  const program = loadProgram(file, out, language);
  if (program === undefined) return Exit.Refused;
  const args = { source: program.source, name: basename(file), input, key, seed, language, budget };
  await enterProject(options, out);
  // `participant()` needs the starter to be online.
  const staysOnline = options.detach !== true && /\bparticipant\b/.test(program.source);
  return withProjectRuns(
    invocation,
    async (runs, project, session) => report(invocation, runs, await runs.start(args), project, session),
    staysOnline,
  );
}

async function fork(
  invocation: Invocation<Options & { file?: string; override?: string[] }>,
  runId = "",
  step = "",
): Promise<Exit> {
  const { file, key, override: overrides } = invocation.options;
  const source = file === undefined ? undefined : loadReplacement(file, invocation.out)?.source;
  if (file !== undefined && source === undefined) return Exit.Refused;
  return withProjectRuns(invocation, async (runs, project, session) =>
    report(invocation, runs, await runs.fork(runId, { step, source, key, overrides }), project, session),
  );
}

async function report(
  { options, out, target }: Invocation<Options>,
  runs: Runs,
  started: Started,
  project: string | undefined,
  session: Session | undefined,
): Promise<Exit> {
  const { runId, created, state } = started;
  const output = state === "completed" ? (await runs.get(runId)).output : null;
  out.item(
    { ...runItem(started), output, project },
    created ? `Started run ${runId}.` : `This key already started run ${runId}.`,
    ...(project === undefined ? [] : [`Its agents work${inProject(project)}.`]),
  );
  if (options.detach === true) {
    out.note(`Follow it with: cotal run show ${runId} --follow`);
    return Exit.Done;
  }
  out.note("The run continues if you press Ctrl-C.");
  return followRun({ runs, session, target: target(), out }, runId);
}
