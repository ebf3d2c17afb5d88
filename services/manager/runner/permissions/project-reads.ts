/**
 * Allows a call that only reads the project, for a program that cannot keep to its read limits and so asks about every read.
 * A persona's rule that restricts reading has the same effect on a program.
 *
 * Invariant: it allows only what the program would have done without asking, and nothing that could reach a hidden path.
 */
import { relative, resolve } from "node:path";
import type { ToolCallUpdate } from "@agentclientprotocol/sdk";
import { rulesRestricting } from "../../../../shared/agents/files/permission-rules.ts";
import { coversCommand } from "../../../../shared/agents/files/rules/commands.ts";
import { matchesWildcard } from "../../../../shared/agents/files/rules/wildcard.ts";
import { restrictedCommands } from "../../../../shared/agents/programs/own-rules.ts";
import { at } from "../../../../shared/agents/programs/presets/preset.ts";
import { isDirectory } from "../../../../shared/agents/sandbox/mounts.ts";
import {
  type ReadLimits,
  hasHidden,
  leadsToHidden,
  readLimitsIn,
} from "../../../../shared/agents/sandbox/read-limits.ts";
import { isWithin } from "../../../../shared/core/paths.ts";
import { readPlainCommands } from "../../../../shared/core/shell-syntax.ts";
import type { RunnerContext } from "../context.ts";
import { parseCommandLine } from "./command-line.ts";
import { restrictedReads } from "./own-read-rules.ts";
import { realPath } from "./rule-paths.ts";
import { applyRules } from "./rules.ts";
import type { CallFacts } from "./tool-call.ts";

type Agent = Pick<RunnerContext, "command" | "preset" | "launch">;

const READING_HERE = (["read", "search"] as const).map((tool) => ({ decision: "allow" as const, tool, path: "**" }));
const READING_GIT_COMMANDS = ["diff", "log", "show", "status"];
/** Other options can write a file, run a program, or read outside the repository. */
const PLAIN_GIT_OPTION =
  /^(?:--|-[nps]|-U?\d+|--(?:(?:short|num)?stat|oneline|short|cached|staged|name-only|name-status|no-color))$/;
/** A pattern for file names that may start outside the directory that it searches. */
const LEAVES_DIRECTORY = /\.\.|(?:^|[{,(|])[/~]|\\/;
/** OpenCode and Qwen Code save a long result under a random name, which only the conversation that got it knows. */
const SAVED_OUTPUT = /\/(?:opencode\/tool-output\/tool_\w+|\.qwen\/tmp\/.+\.output)$/;

/** `cwd` is the agent's working directory, with links resolved. */
export async function readsProject(
  agent: Agent,
  call: ToolCallUpdate,
  facts: CallFacts,
  cwd: string,
): Promise<boolean> {
  const { preset, env } = agent.command;
  const limits = readLimitsIn(env);
  const isMadeToAsk = (["read", "search"] as const).some(
    (kind) => rulesRestricting(agent.launch.persona, kind).length > 0,
  );
  if (limits === undefined) return isMadeToAsk && applyRules(READING_HERE, facts, cwd) === "allow";
  if (agent.preset.asks?.aboutReading !== true && !isMadeToAsk) return false;
  if (facts.kind === "execute") return preset === "gemini" && showsHistory(agent, limits, facts, cwd);
  if (facts.kind !== "read" && facts.kind !== "search") return false;

  // Gemini CLI does not report its input, so a search without a path could be anywhere in the project.
  const paths = facts.paths.length === 0 && facts.kind === "search" ? [cwd] : facts.paths;
  const restricted = restrictedReads(preset, { cwd, env });
  const isRestricted = (path: string): boolean =>
    [resolve(cwd, path), relative(limits.project, resolve(cwd, path))].some((form) =>
      restricted.some((pattern) => matchesWildcard(Array.from(pattern), Array.from(form), "*", (a, b) => a === b)),
    );
  if (paths.length === 0 || paths.some((path) => isRestricted(path) || !isReadable(limits, cwd, path))) return false;
  if (preset !== "qwen" || at(call, "_meta", "toolName") !== "glob") return true;
  // Only this tool follows the links that it finds.
  const pattern = at(call.rawInput, "pattern");
  if (typeof pattern !== "string" || LEAVES_DIRECTORY.test(pattern)) return false;
  const leads = await Promise.all(paths.map((path) => leadsToHidden(limits, realPath(cwd, path) ?? "/")));
  return !leads.includes(true);
}

/** A program may remove `..` before or after it follows links. */
function isReadable(limits: ReadLimits, cwd: string, path: string): boolean {
  return [realPath(cwd, path), realPath(cwd, resolve(cwd, path))].every((real) => {
    if (real === undefined) return false;
    if (SAVED_OUTPUT.test(real) && !isDirectory(real)) return true;
    return [limits.project, ...limits.skills].some((root) => isWithin(root, real)) && !hasHidden(limits, real);
  });
}

/** A reviewer needs these commands. Any other word of them may be a path, which `git diff` reads wherever it is. */
function showsHistory({ command }: Agent, limits: ReadLimits, facts: CallFacts, cwd: string): boolean {
  const { command: script = "", directory } = facts;
  const line = parseCommandLine(script);
  const restricted = restrictedCommands(command.preset, { cwd, env: command.env });
  if (directory !== cwd || restricted.some((pattern) => coversCommand(pattern, line))) return false;
  const commands = readPlainCommands(script) ?? [];
  const isPlain = (word: string): boolean =>
    word.startsWith("-") ? PLAIN_GIT_OPTION.test(word) : isReadable(limits, cwd, word);
  return (
    commands.length > 0 &&
    commands.every(({ assignments, words }) => {
      const [program, name = "", ...args] = words.map(({ value }) => value);
      const isLiteral = assignments.length === 0 && !words.some(({ isGlob }) => isGlob);
      return isLiteral && program === "git" && READING_GIT_COMMANDS.includes(name) && args.every(isPlain);
    })
  );
}
