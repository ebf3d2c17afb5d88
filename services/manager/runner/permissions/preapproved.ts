/**
 * Applies a persona's `preapproved` commands: the checks that Cotal runs anyway, and the person's own allow rules.
 *
 * Invariants
 * 1. It is consulted only for a request that would otherwise go to a person, and that no rule of the persona matches.
 * 2. A rule in the program's own settings that asks or denies comes first.
 * 3. A check is approved only if Cotal's own run of it has the same rights as the agent.
 */
import { basename } from "node:path";
import { coversCommand } from "../../../../shared/agents/files/rules/commands.ts";
import { matchesWildcard } from "../../../../shared/agents/files/rules/wildcard.ts";
import { restrictedCommands } from "../../../../shared/agents/programs/own-rules.ts";
import { sandboxOf } from "../../../../shared/agents/sandbox/settings.ts";
import { type PlainCommand, type PlainWord, readPlainCommands } from "../../../../shared/core/shell-syntax.ts";
import type { AgentCommand, Launch } from "../control/protocol.ts";
import { parseCommandLine } from "./command-line.ts";
import { allowsPath, realPath, resolvePath } from "./rule-paths.ts";
import type { CallFacts } from "./tool-call.ts";

type Agent = {
  readonly launch: Pick<Launch, "persona" | "user">;
  readonly command: Pick<AgentCommand, "preset" | "env">;
};

/** Words that run another command, delete files or leave the directory. A wildcard never stands for them. */
const UNSAFE_PROGRAMS = ["cd", "pushd", "popd", "eval", "exec", "watch", "setsid", "ionice", "flock"];
const UNSAFE_OPTIONS_OF_FIND = ["-exec", "-execdir", "-ok", "-okdir", "-delete"];
/** The arguments of `tail -20` and `head -n 5`. */
const LINE_COUNT = /^(?:-n|-?\d+)$/;

/** `cwd` is the agent's working directory, with links resolved. Returns why the call needs no question, if so. */
export function findPreapproval(agent: Agent, call: CallFacts, cwd: string): "check" | "own-rule" | undefined {
  const { persona, user } = agent.launch;
  const { preset, env } = agent.command;
  const { command: script, directory } = call;
  if (persona.permissions !== "ask" || persona.preapproved === undefined) return undefined;
  if (script === undefined || directory === undefined || realPath(cwd, directory) !== cwd) return undefined;

  const line = parseCommandLine(script);
  if (restrictedCommands(preset, { cwd, env }).some((pattern) => coversCommand(pattern, line))) return undefined;

  const { checks = [], claudeRules = [] } = persona.preapproved;
  const commands = withoutChangeTo(cwd, readPlainCommands(script) ?? []);
  // A sandbox, or a user of its own, keeps the agent's key and sockets from the checks that Cotal runs.
  const checksHaveSameRights = sandboxOf(persona) === undefined && user === undefined;
  if (checksHaveSameRights && checks.some((check) => check === script || isSameScript(check, commands))) return "check";

  if (preset !== "claude" || commands.length === 0) return undefined;
  const isAllowed = (command: PlainCommand): boolean =>
    shortensOutput(command) || claudeRules.some((pattern) => allows(pattern, command, cwd));
  return commands.every(isAllowed) ? "own-rule" : undefined;
}

/** Models often begin with `cd DIRECTORY &&`, although they are already there. */
function withoutChangeTo(cwd: string, commands: readonly PlainCommand[]): readonly PlainCommand[] {
  const [first, second, ...rest] = commands;
  if (first === undefined || second?.operator !== "&&" || first.assignments.length > 0) return commands;
  const [program, path, ...more] = first.words;
  const staysHere = program?.value === "cd" && path?.value === cwd && !path.isGlob && more.length === 0;
  return staysHere ? [{ ...second, operator: ";" }, ...rest] : commands;
}

/** Spaces, quotes and `2>&1` make no difference. */
function isSameScript(check: string, commands: readonly PlainCommand[]): boolean {
  const meaningOf = ({ value, text, isGlob }: PlainWord): object => (isGlob ? { text } : { value });
  const keyOf = (script: readonly PlainCommand[]): string =>
    JSON.stringify(script.map((each) => [each.operator, each.assignments.map(meaningOf), each.words.map(meaningOf)]));
  const wanted = readPlainCommands(check);
  return wanted !== undefined && keyOf(wanted) === keyOf(commands);
}

/** Such as `| tail -20`, which Claude Code runs without a rule. */
function shortensOutput({ operator, assignments, words: [program, ...args] }: PlainCommand): boolean {
  const isFilter = operator === "|" && assignments.length === 0 && ["head", "tail"].includes(program?.value ?? "");
  return isFilter && args.every(({ value }) => LINE_COUNT.test(value));
}

function allows(pattern: string, { assignments, words }: PlainCommand, cwd: string): boolean {
  const text = [...assignments, ...words].map((word) => word.text).join(" ");
  if (text === pattern) return true;
  return assignments.length === 0 && matchesClaudePattern(pattern, text) && isSafeForWildcard(words, cwd);
}

/** `*` stands for any text. `ls *` and `ls:*` also match `ls` alone, but not `lsof`. */
function matchesClaudePattern(given: string, text: string): boolean {
  // This is a literal star.
  if (given.includes("\\*")) return false;
  const pattern = given.endsWith(":*") ? `${given.slice(0, -2)} *` : given;
  if (pattern === `${text} *`) return true;
  return matchesWildcard(Array.from(pattern), Array.from(text), "*", (wanted, found) => wanted === found);
}

/** Claude Code still asks about some commands that a rule matches, such as one that writes its settings. */
function isSafeForWildcard(words: readonly PlainWord[], cwd: string): boolean {
  if (words.some(({ isGlob }) => isGlob)) return false;
  const [program = "", ...args] = words.map(({ value }) => value);
  if (UNSAFE_PROGRAMS.includes(basename(program))) return false;
  if (basename(program) === "find" && args.some((arg) => UNSAFE_OPTIONS_OF_FIND.includes(arg))) return false;
  // Any argument may be a path, and so may the value in `--output=PATH`.
  const paths = args.flatMap((arg) => [arg, arg.slice(arg.indexOf("=") + 1)]);
  return paths.every((path) => {
    const resolved = resolvePath(cwd, path);
    return resolved !== undefined && allowsPath("**", resolved);
  });
}
