/** Asks the person at the terminal how to set up and test the project, until an answer works on its last commit. */
import { agentsOf } from "../../client/agents.ts";
import { joinSuites } from "../../../shared/agents/files/team-commands.ts";
import { notCopiedText } from "../../contract/check-text.ts";
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { indented, oneLine } from "../../../cli/core/output/text.ts";
import { readKey, readLine } from "../../../cli/workflows/run/keyboard.ts";
import type { Context } from "../task/task.ts";
import { commandOf, declareCheck, declareSetup } from "./answers.ts";
import { askAgent } from "./ask-agent.ts";
import { type Doubt, checkBase } from "./base-check.ts";
import type { Candidate, Candidates } from "./candidates.ts";
import { includeFiles } from "./include-file.ts";

export type Commands = {
  /** Null for no tests. */
  readonly check: string | null;
  /** Present if `check` joins several commands. */
  readonly suites?: string[] | undefined;
  /** Without it, the manager infers one. */
  readonly setup: string | undefined;
};

export type QuestionSettings = BudgetOption & {
  readonly context: Context;
  readonly project: string;
  readonly candidates: Candidates;
  readonly coverage: boolean | undefined;
  /** The coder's stored persona, and its name for people. */
  readonly persona: string;
  readonly coderName: string;
  /** False if `cotal.yaml` declares the setup. */
  readonly mayChooseSetup: boolean;
};

/** Choosing it returns the commands to try next, or undefined to ask again. `isFinal` ones are not tried first. */
type Choice = {
  readonly key: string;
  readonly text: string;
  readonly isFinal?: true;
  readonly choose: () => Commands | undefined | Promise<Commands | undefined>;
};

const SHOWN_OUTPUT_LENGTH = 1200;
const NEVER = new AbortController().signal;

/** Returns why the commands do not work on the last commit, or nothing if they do. */
export async function verify(
  { context, persona, coverage }: QuestionSettings,
  { check, suites, setup }: Commands,
): Promise<Doubt | undefined> {
  if (check === null) return { text: "no test command is chosen", output: "", mayKeep: false };
  context.out.note(`Trying the tests on your last commit: ${oneLine(check)}`);
  declareSetup(context.target, setup);
  return checkBase(agentsOf(context.session), context.out, {
    persona,
    name: declareCheck(context.target, commandOf(check, suites), coverage),
    label: check,
  });
}

export async function askUntilVerified(
  settings: QuestionSettings,
  first: Commands,
  firstDoubt: Doubt,
): Promise<Commands> {
  let commands = first;
  let doubt = firstDoubt;
  while (true) {
    const { out } = settings.context;
    out.lines("", `How should Cotal test this project? It asks because ${oneLine(doubt.text)}.`, ...outputLines(doubt));
    if (doubt.notCopied !== undefined) out.lines(oneLine(notCopiedText(doubt.notCopied)));
    const choice = await pick(out, choicesFor(settings, commands, doubt), "Test with: ");
    const next = await choice.choose();
    if (next === undefined) continue;
    commands = next;
    const nextDoubt = choice.isFinal === true ? undefined : await verify(settings, commands);
    if (nextDoubt === undefined) return commands;
    doubt = nextDoubt;
  }
}

function outputLines({ output }: Doubt): string[] {
  const text = output.trim();
  const half = SHOWN_OUTPUT_LENGTH / 2;
  const shown = text.length <= SHOWN_OUTPUT_LENGTH ? text : `${keepStart(text, half)}\n…\n${keepEnd(text, half)}`;
  return text === "" ? [] : [`    ${indented(shown, 4)}`];
}

async function pick(out: Output, choices: readonly Choice[], question: string): Promise<Choice> {
  out.lines(...choices.map(({ key, text }) => `  [${key}] ${oneLine(text)}`));
  const keys = choices.map(({ key }) => key);
  const pressed = await readKey(question, keys, NEVER);
  const choice = choices.find(({ key }) => key === pressed);
  if (choice !== undefined) return choice;
  throw new UsageError("no test command was chosen, so the task did not start", { next: "name one with --check" });
}

function numbered(candidates: readonly Candidate[], choose: (command: string) => Commands): Choice[] {
  return candidates.map(({ command, source }, index) => ({
    key: String(index + 1),
    text: `${command}  (from ${source})`,
    choose: () => choose(command),
  }));
}

function typed(question: string, choose: (command: string) => Commands): Choice {
  const read = async (): Promise<Commands | undefined> => {
    const command = await readLine(question, NEVER);
    return command ? choose(command) : undefined;
  };
  return { key: "t", text: "type a command", choose: read };
}

function choicesFor(settings: QuestionSettings, current: Commands, doubt: Doubt): Choice[] {
  const withCheck = (check: string | null): Commands => ({ setup: current.setup, check });
  const { checks } = settings.candidates;
  const choices = numbered(checks, withCheck);
  if (checks.length > 1)
    choices.push({ key: "m", text: "several of these", choose: () => chooseSuites(settings, current) });
  choices.push(typed("Test command: ", withCheck));
  const { paths = [] } = doubt.notCopied ?? {};
  if (paths.length > 0) {
    const text = "copy ignored files from your checkout, and try again";
    choices.push({ key: "c", text, choose: async () => ((await copyIgnored(settings, paths)) ? current : undefined) });
  }
  if (doubt.mayKeep) {
    const text = `keep ${current.check}, for example because the task is to make it pass`;
    choices.unshift({ key: "k", text, isFinal: true, choose: () => current });
  }
  if (settings.mayChooseSetup) {
    const text = `change how dependencies are installed (now: ${current.setup ?? "inferred"})`;
    choices.push({ key: "s", text, choose: () => chooseSetup(settings, current) });
  }
  choices.push(
    {
      key: "a",
      text: `have ${settings.coderName} work it out`,
      choose: () => chooseWithAgent(settings, current, doubt),
    },
    { key: "n", text: "no tests", isFinal: true, choose: () => withCheck(null) },
  );
  return choices;
}

/** Asks for the numbers of some `items`. Returns those items in the order given, or none after an empty answer. */
async function pickSeveral(out: Output, items: readonly string[]): Promise<string[]> {
  while (true) {
    const answer = (await readLine("Which? Type numbers such as 1 2, or all: ", NEVER)) ?? "";
    if (answer.toLowerCase() === "all") return [...items];
    const words = answer.split(/[\s,]+/).filter((word) => word !== "");
    const picked = words.flatMap((word) => items[Number(word) - 1] ?? []);
    if (picked.length === words.length) return [...new Set(picked)];
    out.lines(`Use numbers from 1 to ${items.length}, or press Enter to go back.`);
  }
}

async function chooseSuites(
  { context, candidates }: QuestionSettings,
  { setup }: Commands,
): Promise<Commands | undefined> {
  const suites = await pickSeveral(
    context.out,
    candidates.checks.map(({ command }) => command),
  );
  const [first] = suites;
  if (first === undefined) return undefined;
  return suites.length === 1 ? { check: first, setup } : { check: joinSuites(suites), suites, setup };
}

/** Returns whether the user picked any. The files may hold secrets, so none is copied unless it is picked. */
async function copyIgnored(
  { context: { out }, project }: QuestionSettings,
  paths: readonly string[],
): Promise<boolean> {
  out.lines("The agents can read what you copy.", ...paths.map((path, index) => `  [${index + 1}] ${oneLine(path)}`));
  const picked = await pickSeveral(out, paths);
  if (picked.length === 0) return false;
  out.lines(`Added to ${oneLine(includeFiles(project, picked))}, so every new worktree gets a copy.`);
  return true;
}

async function chooseSetup(
  { context, candidates }: QuestionSettings,
  current: Commands,
): Promise<Commands | undefined> {
  const withSetup = (setup: string | undefined): Commands => ({ ...current, setup });
  const choices = [
    ...numbered(candidates.setups, withSetup),
    typed("Setup command: ", withSetup),
    { key: "i", text: "let Cotal infer it", choose: () => withSetup(undefined) },
  ];
  return (await pick(context.out, choices, "Set up with: ")).choose();
}

/** The commands run with the user's rights and without approvals, so the user sees them first. */
async function chooseWithAgent(
  settings: QuestionSettings,
  current: Commands,
  doubt: Doubt,
): Promise<Commands | undefined> {
  const { context, persona, candidates, budget, coderName, mayChooseSetup } = settings;
  const problem = `${doubt.text}\n${doubt.output}`.trim();
  // A setup that fails would keep the agent from getting a worktree.
  declareSetup(context.target, undefined);
  const proposal = await askAgent(context, { persona, packagePath: candidates.packagePath, problem, budget });
  if (proposal === undefined) return undefined;
  const setup = mayChooseSetup ? proposal.setup || undefined : current.setup;
  context.out.lines(
    `${oneLine(coderName)} proposes:`,
    ...(setup === undefined ? [] : [`  setup  ${indented(setup, 9)}`]),
    `  tests  ${indented(proposal.check, 9)}`,
  );
  const key = await readKey("Try them on your last commit? [y] yes  [n] no: ", ["y", "n"], NEVER);
  return key === "y" ? { check: proposal.check, setup } : undefined;
}
