/**
 * Chooses the commands with which `cotal do` tests a change. The first of these decides:
 *
 * 1. `--check`.
 * 2. The command `test` of `cotal.yaml`.
 * 3. What the user answered for this project earlier.
 * 4. The project's usual command. If someone is at the terminal, it is first tried on the last commit, and they are
 *    asked if there is any doubt.
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { realPath } from "../../../shared/local/project.ts";
import { commandFiles } from "../../../shared/agents/files/command-files.ts";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import { TEAM_FILE, readTeamCommands } from "../../../shared/agents/files/team-file.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import { shellQuote } from "../../../shared/core/shell-quote.ts";
import { readKey } from "../../../cli/workflows/run/keyboard.ts";
import { personaDirectory } from "../task/agents.ts";
import { canAsk } from "../task/confirm.ts";
import type { Context } from "../task/task.ts";
import { type PackageAnswer, commandOf, declareCheck, declareSetup, readAnswers, saveAnswer } from "./answers.ts";
import type { Doubt } from "./base-check.ts";
import { type Candidates, findCandidates } from "./candidates.ts";
import { type QuestionSettings, type Commands, askUntilVerified, verify } from "./question.ts";
import { addCommands } from "./team-file.ts";

/** `name` is what a workflow passes to the manager. `label` is for people. */
export type TestCommand = { readonly name: string; readonly label: string };

export type Tests = {
  /** Undefined if the project has no known tests. */
  readonly check: TestCommand | undefined;
  /** The commands of `cotal.yaml` that have `quick: true`. */
  readonly quickChecks: readonly TestCommand[];
  /** The shell commands of `check` and `quickChecks`, and of each of their suites. Empty if the manager is not local. */
  readonly scripts: readonly string[];
  /** The setup that the user chose. */
  readonly setup?: string | undefined;
  /** True if `check` tests only the package that the user is in. */
  readonly isForPackage?: boolean;
};

type Request = BudgetOption & {
  readonly check?: string | undefined;
  /** Whether to ask again, even if there is an earlier answer. */
  readonly reconfigure?: boolean | undefined;
  /** With false, the checks do not measure which changed lines run. */
  readonly coverage?: boolean | undefined;
  readonly coder: { readonly persona: string; readonly program: string; readonly isScripted: boolean };
};

/** `project` is undefined if the manager is not local. */
export async function chooseTests(context: Context, project: string | undefined, request: Request): Promise<Tests> {
  const { target } = context;
  const wanted = request.check ?? "test";
  if (project === undefined) {
    if (request.reconfigure === true) throw cannotReconfigure("this space's manager is not on this machine");
    if (request.coverage === false) {
      throw new UsageError("--no-coverage needs a manager on this machine", {
        next: `give the command coverage: false in the manager's ${TEAM_FILE}`,
      });
    }
    return { check: commandOfOtherManager(wanted), quickChecks: [], scripts: [] };
  }
  const declared = declaredCommands(context, project);
  const ofDeclared = (name: string, command: TeamCommand): TestCommand => ({
    // The file is the project's, so this task gets a copy of the command.
    name: request.coverage === false ? declareCheck(target, command, false) : name,
    label: labelOf(command),
  });
  const quick = [...declared].filter(([name, command]) => command.quick === true && name !== wanted);
  const quickChecks = quick.map(([name, command]) => ofDeclared(name, command));
  const scriptsWith = (...tests: TeamCommand[]): string[] =>
    [...tests, ...quick.map(([, command]) => command)].flatMap((each) => [labelOf(each), ...(each.suites ?? [])]);
  // An interrupted question may have left the setup that it was trying.
  const { setup: remembered } = readAnswers(target);
  declareSetup(target, remembered);
  const mayChooseSetup = !declared.has("setup");
  const setup = mayChooseSetup ? remembered : undefined;
  const ofScript = (script: string, suites?: readonly string[]): TestCommand => ({
    name: declareCheck(target, commandOf(script, suites), request.coverage),
    label: script,
  });

  const own = declared.get(wanted);
  if (own !== undefined && request.reconfigure === true) throw cannotReconfigure(`${TEAM_FILE} has the command test`);
  if (own !== undefined) return { check: ofDeclared(wanted, own), quickChecks, scripts: scriptsWith(own), setup };
  if (request.check !== undefined)
    return { check: ofScript(request.check), quickChecks, scripts: scriptsWith(commandOf(request.check)), setup };

  const found = await findCommands(context, project, request, mayChooseSetup);
  return {
    check: found.check === null ? undefined : ofScript(found.check, found.suites),
    quickChecks,
    scripts: found.check === null ? [] : scriptsWith(commandOf(found.check, found.suites)),
    setup: mayChooseSetup ? found.setup : undefined,
    isForPackage: found.isForPackage,
  };
}

const cannotReconfigure = (reason: string): UsageError =>
  new UsageError(`--reconfigure has nothing to ask, because ${reason}`, { next: `edit the commands in ${TEAM_FILE}` });

function commandOfOtherManager(name: string): TestCommand {
  if (ID_TOKEN.test(name)) return { name, label: name };
  throw new UsageError("this space's manager runs only the commands of its cotal.yaml", {
    next: "declare the command there, and pass its name to --check",
  });
}

/** As for the manager, the first file that has a name decides its command. */
function declaredCommands({ target }: Context, project: string): Map<string, TeamCommand> {
  const files = commandFiles({ workspace: resolve(project), personas: personaDirectory(target, project) }, false);
  const existing = files.filter((file) => existsSync(file));
  return new Map(existing.toReversed().flatMap((file) => [...readTeamCommands(file)]));
}

function labelOf({ command }: TeamCommand): string {
  const [program, option, script] = command;
  const isScript = command.length === 3 && program === "sh" && option === "-c" && script !== undefined;
  return isScript ? script : command.map(shellQuote).join(" ");
}

async function findCommands(
  context: Context,
  project: string,
  { coder, reconfigure = false, budget, coverage }: Request,
  mayChooseSetup: boolean,
): Promise<Commands & { readonly isForPackage: boolean }> {
  const candidates = findCandidates(realPath(project), realPath(context.directory ?? project));
  const { packagePath } = candidates;
  const isForPackage = packagePath !== "";
  const { setup, packages } = readAnswers(context.target);
  const earlier = packages.find(({ path }) => path === packagePath);
  if (earlier !== undefined && stillHolds(earlier, candidates) && !reconfigure)
    return { check: earlier.check, suites: earlier.suites, setup, isForPackage };

  const usual = { check: candidates.usualCheck ?? null, setup };
  const isInteractive = canAsk(context);
  if (reconfigure && !isInteractive) throw cannotReconfigure("there is no terminal");
  // Nobody pays for the scripted agent, so its demonstration starts at once.
  if (!isInteractive || (coder.isScripted && !reconfigure)) return { ...usual, isForPackage };

  const { persona, program: coderName } = coder;
  const settings = { context, project, candidates, persona, coderName, mayChooseSetup, budget, coverage };
  try {
    return { ...(await settleCommands(settings, usual, reconfigure)), isForPackage };
  } catch (thrown) {
    declareSetup(context.target, setup);
    throw thrown;
  }
}

/** A command that the user chose stays. Any other answer ends when the project's usual command changes. */
function stillHolds(earlier: PackageAnswer, { usualCheck }: Candidates): boolean {
  return (earlier.isChosen && earlier.check !== null) || earlier.usualCheck === usualCheck;
}

async function settleCommands(settings: QuestionSettings, usual: Commands, reconfigure: boolean): Promise<Commands> {
  const { context, project, candidates } = settings;
  const path = candidates.packagePath;
  const doubt = doubtBeforeTrying(candidates, reconfigure) ?? (await verify(settings, usual));
  const commands = doubt === undefined ? usual : await askUntilVerified(settings, usual, doubt);
  const { check, suites } = commands;
  const answer = { path, check, suites, isChosen: doubt !== undefined, usualCheck: candidates.usualCheck };
  saveAnswer(context.target, path, answer, commands.setup);
  if (doubt === undefined) return commands;
  context.out.lines("Cotal will remember this. To choose again, add --reconfigure.");
  // The command `test` of `cotal.yaml` is for the whole project.
  if (path === "") await offerToWrite(context, join(project, TEAM_FILE), commands, settings.mayChooseSetup);
  return commands;
}

function doubtBeforeTrying({ usualCheck, disagree, checks }: Candidates, reconfigure: boolean): Doubt | undefined {
  const because = (text: string): Doubt => ({ text, output: "", mayKeep: false });
  if (reconfigure) return because("you gave --reconfigure");
  if (checks.length === 0) return because("it found no test command");
  if (disagree) return because("the project has several kinds of tests");
  return usualCheck === undefined ? because("no manifest has a test command") : undefined;
}

async function offerToWrite(context: Context, file: string, commands: Commands, withSetup: boolean): Promise<void> {
  const { check, suites, setup } = commands;
  if (check === null) return;
  const question = `Also write it to ${TEAM_FILE}, for your team? [w] write  [Enter] no: `;
  if ((await readKey(question, ["w", "n", "\r"], new AbortController().signal)) !== "w") return;
  addCommands(file, { ...(withSetup && setup !== undefined && { setup }), test: suites ?? check });
  // From now on the file decides, also if the user edits it or deletes these commands.
  saveAnswer(context.target, "", undefined);
  context.out.lines(`Wrote ${file}.`);
}
