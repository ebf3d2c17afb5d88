/** Converts the values in Claude Code's subagent files to a persona's. What cannot be used gets a warning. */
import { ROLE_TOKEN } from "../../core/contract/grammar.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import { MAX_TEXT_LENGTH } from "./persona.ts";
import { usableServers } from "./mcp-servers.ts";

type Warn = (field: string, problem: string) => void;

/** Fields that change how Claude Code runs a subagent but mean nothing to Cotal, each with its alternative. */
export const IGNORED_FIELDS: ReadonlyMap<string, string | undefined> = new Map([
  ["permissionMode", "use permissions: ask, allow or deny"],
  ["maxTurns", "use turnTimeout or maxTokensPerDay"],
  ["allowedTools", "use tools"],
  ["allowed-tools", "use tools"],
  ["allowed_tools", "use tools"],
  ["readonly", "use permissions: deny"],
  ["isolation", "use cotal spawn --worktree"],
  ["effort", "use variant"],
  ["sandboxed", "use sandbox: true"],
  ["hooks", "add hooks in the agent program's own settings"],
  ["skills", undefined],
  ["memory", undefined],
  ["initialPrompt", undefined],
]);

/** A tool's name, optionally with a rule in parentheses. */
const TOOL = /^[\w*][\w.:/*-]*(?:\(.*\))?$/s;
const NOT_UNDERSTOOD = "not understood";
const ALL_TOOLS = /^(?:\*|all|all[ _-]tools|inherit)$/i;

export const isToolName = (text: string): boolean => TOOL.test(text);

/** Returns `text` if it is a valid name. Otherwise `Code Reviewer` becomes `code-reviewer`, if any name remains. */
export function toPersonaName(text: string): string | undefined {
  if (ROLE_TOKEN.test(text)) return text;
  const plain = text.normalize("NFKD").replaceAll(/\p{M}/gu, "").toLowerCase();
  return plain.match(/\w+/g)?.join("-").slice(0, 64);
}

/** A field that becomes `undefined` stays in the result, so that in a team file it overrides the persona's value. */
export function convertSubagentFields(
  given: Readonly<Record<string, unknown>>,
  warn: Warn,
  isModelAgent = false,
): Record<string, unknown> {
  const fields = { ...given };
  const { description, model } = given;
  if (typeof model === "string" && model.toLowerCase() === "inherit") fields["model"] = undefined;
  if (description === "") fields["description"] = undefined;
  if (typeof description === "string" && description.length > MAX_TEXT_LENGTH) {
    fields["description"] = keepStart(description, MAX_TEXT_LENGTH - 1, "…");
    warn("description", `only the first ${MAX_TEXT_LENGTH} characters are shown to other actors`);
  }
  for (const field of ["tools", "disallowedTools"]) {
    if (given[field] === undefined) continue;
    const tools = parseTools(given[field], (problem) => warn(field, problem));
    // The agent then does not start, because it would be less restricted than its file says.
    if (tools === undefined) fields[field] = [NOT_UNDERSTOOD];
    else fields[field] = tools === "all" ? undefined : tools;
    if (field !== "disallowedTools" || tools === undefined) continue;
    if (tools === "all") fields["tools"] = [];
    else fields[field] = [...new Set(tools.flatMap(withSingleRules))];
  }
  if (given["mcpServers"] !== undefined)
    fields["mcpServers"] = usableServers(given["mcpServers"], isModelAgent, (problem) => warn("mcpServers", problem));
  if (given["tools"] === "") warn("tools", "an empty text allows no tools; remove the field to allow all");
  return fields;
}

/** `Bash(a, b)` may be one rule with a comma or two rules, so a list of forbidden tools gets all three. */
function withSingleRules(entry: string): string[] {
  const [, tool, rules = ""] = /^([^(]+)\((.*)\)$/s.exec(entry) ?? [];
  const parts = splitOutsideParentheses(rules, /,/);
  return parts.length < 2 ? [entry] : [entry, ...parts.map((rule) => `${tool}(${rule})`)];
}

/** Returns `undefined` if the value is not understood. */
function parseTools(value: unknown, warn: (problem: string) => void): string[] | "all" | undefined {
  const items: unknown[] = Array.isArray(value) ? value.filter((item) => item !== null) : [value];
  const texts = items.filter((item) => typeof item === "string");
  // YAML splits [Bash(a, b)] at the comma, so a list is joined and split again.
  const entries = splitOutsideParentheses(texts.join(", ").replace(/^\[(.*)\]$/s, "$1"), /[,;\n]/).flatMap(splitNames);
  const tools = entries.filter((entry) => TOOL.test(entry));
  const unknown = entries.filter((entry) => !TOOL.test(entry) && !ALL_TOOLS.test(entry));
  const isComplete = unknown.length === 0 && texts.length === items.length;
  if (isComplete && entries.some((entry) => ALL_TOOLS.test(entry))) return "all";
  if (isComplete) return [...new Set(tools.filter((tool) => tool.toLowerCase() !== "none"))];
  // In "all except Edit, Write", the remaining entry would mean the opposite of what was written.
  if (tools.length === 0 || unknown.some((entry) => /\b(?:except|excluding|but|not?|without)\b/i.test(entry))) {
    warn("this value is not understood, so the agent cannot start; list tools, as in [Read, Grep]");
    return undefined;
  }
  warn(`entries that are not names of tools are left out${unknown.length === 0 ? "" : `: ${unknown.join(", ")}`}`);
  return tools.some((tool) => ALL_TOOLS.test(tool)) ? "all" : [...new Set(tools)];
}

/** Splits `Read Grep`, but not a phrase. */
function splitNames(entry: string): string[] {
  const words = splitOutsideParentheses(entry, /\s/);
  const isList = words.every((word) => TOOL.test(word) && /^[A-Z]|_/.test(word)) && !ALL_TOOLS.test(words[0] ?? "");
  return isList ? words : [entry];
}

function splitOutsideParentheses(text: string, separator: RegExp): string[] {
  const parts = [""];
  let depth = 0;
  for (const character of text) {
    if (character === "(") depth += 1;
    if (character === ")" && depth > 0) depth -= 1;
    if (depth === 0 && separator.test(character)) parts.push("");
    else parts[parts.length - 1] += character;
  }
  return parts.map((part) => part.trim().replace(/^(["'`])(.*)\1$/s, "$2")).filter(Boolean);
}
