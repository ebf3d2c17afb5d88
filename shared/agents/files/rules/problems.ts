/** Finds permission rules that cannot do what they say. A persona with one still loads, but may not start. */
import type { PermissionRule } from "../permission-rules.ts";
import { allowedPrefix, coversCommand, isPlainCommand, looseWords, withoutTool } from "./commands.ts";
import { coversTool } from "./mcp-tools.ts";
import { coversNames, namesIn } from "./paths.ts";

type Mistakes = readonly (readonly [RegExp, string])[];

const LIST = "it is not read as a list; write one rule for each entry";
const REGEXP = "it is not read as a regular expression; use * for any text";
const TOOL =
  "it names a tool; write a rule such as {tool: read, path: .env}, {tool: fetch}, {command: git push} or {server: NAME, tool: NAME}";
const IN_COMMANDS: Mistakes = [
  [/, |\) +\w+\(/, LIST],
  [/^\w+\(|^mcp__|^(?:Read|Edit|Write|Glob|Grep|WebFetch|WebSearch)$/, TOOL],
  [/^\^|\$$|^\/.* .*\/$|^[^.]*[a-z]\.\+|^\S+(?: [a-z]+)?\.\*$|\\[sbwd]|(?<!\$)\(\S+\|\S+\)/, REGEXP],
  [/<[\w-]+>| \.\.\.$|…|\[[a-z]{3,}\]$/, "it has a placeholder; leave that out"],
  [/[“”‘’–—\u200b]/, "it has a typographic quote or dash, or an invisible character; type it again"],
  [/^\$ |^!/, "it starts with $ or !; give only the command"],
  [/:\* /, ":* stands for further arguments only at the end"],
];
const IN_PATHS: Mistakes = [
  [/, |,[*.]| \*\.|\||\n./, LIST],
  [/^\w+\(.*\)$/, TOOL],
  [/^\^|\$$|\[\[:/, REGEXP],
  [/^\$[A-Z_]+\/|^%\w+%|^\w+:\//, "it is not a path in the working directory"],
];

const mistakeIn = (text: string, mistakes: Mistakes): string | undefined =>
  mistakes.find(([pattern]) => pattern.test(text))?.[1];

export const ruleMistake = (rule: PermissionRule): string | undefined => commandMistake(rule) ?? pathMistake(rule);

/** Returns the warning about one of `rules`, if there is one. */
export function ruleProblem(rule: PermissionRule, rules: readonly PermissionRule[]): string | undefined {
  const mistake = ruleMistake(rule);
  if (mistake !== undefined) return `this rule will not match as intended: ${mistake}`;
  const stricter = rules.find((other) => overrides(other, rule));
  if (stricter === undefined) return undefined;
  const { decision, command, path, tool, server } = stricter;
  return `this rule never applies, because ${decision} for ${JSON.stringify(command ?? path ?? tool ?? server)} beats it; narrow that rule, or use permissions: ${decision} in its place`;
}

function commandMistake({ decision, command }: PermissionRule): string | undefined {
  if (command === undefined) return undefined;
  const unquoted = (text: string): string => text.replace(/'[^']*'|"[^"]*"/g, "''");
  const text = unquoted(withoutTool(command));
  const mistake = mistakeIn(text, IN_COMMANDS);
  if (mistake !== undefined) return mistake;
  if (/^(?::\*)?$/.test(text)) return "it has no command; for all commands, write tool: execute";
  if (decision !== "allow") return /\{\S*,\S*\}/.test(text) ? LIST : undefined;
  if (text === "*") return "to allow all commands, write tool: execute";
  const prefix = allowedPrefix(command);
  if (prefix !== undefined && !isPlainCommand(prefix))
    return "further arguments are allowed only for one command, without variables or redirections";
  return /(?<![/*.])\*(?: |$)/.test(unquoted(prefix ?? text))
    ? "it allows only a literal *; to allow further arguments, end it with :*, as in npm test:*"
    : undefined;
}

function pathMistake({ decision, tool = "edit", path }: PermissionRule): string | undefined {
  if (path === undefined) return undefined;
  if (["think", "fetch", "switch_mode"].includes(tool) || (tool === "other" && decision === "allow"))
    return `the tool ${tool} has no path`;
  return mistakeIn(path, IN_PATHS);
}

const STRICTNESS = { allow: 0, ask: 1, deny: 2 };

/** Whether `other` is stricter than `rule`, and matches all that it does. */
function overrides(other: PermissionRule, { decision, command, path, tool, server }: PermissionRule): boolean {
  if (STRICTNESS[other.decision] <= STRICTNESS[decision]) return false;
  if ((server ?? other.server) !== undefined)
    return server !== undefined && coversTool(other, { server, tool: tool ?? "*" });
  const kind = command === undefined ? tool : "execute";
  const isImplied = other.tool === "edit" && (kind === "delete" || kind === "move");
  if (other.tool !== undefined && other.tool !== kind && !isImplied) return false;
  if (other.path !== undefined) return path !== undefined && coversNames(other.path, namesIn(path));
  if (other.command === undefined) return true;
  const text = command && (allowedPrefix(command) ?? withoutTool(command));
  if (text === undefined || /["']/.test(text)) return command === other.command;
  const commands = text.split(/[;&|\n]/).map((part) => ({ words: looseWords(part) }));
  return coversCommand(other.command, { text, commands });
}
