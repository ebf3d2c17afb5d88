/** Reads the rules for shell commands that a person has written in an agent program's own settings. */
import { existsSync, readdirSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { isObject } from "../../core/contract/json.ts";
import { isWithin } from "../../core/paths.ts";
import { readAgentsTextFile } from "../../core/text-file.ts";
import type { PresetName } from "../files/persona.ts";
import { configPath } from "./environment.ts";
import { claudeManagedFiles } from "./presets/claude-threads.ts";
import { claudeSettingsFiles } from "./presets/claude.ts";
import { openCodeSettings } from "./presets/opencode.ts";
import { type AgentSetup, at, readVendorSettings } from "./presets/preset.ts";

type Place = Pick<AgentSetup, "cwd" | "env">;

const EVERY_COMMAND = "*";
/** Such as `Bash(npm run *)`. */
const BASH_RULE = /^(?:Bash|Shell|run_shell_command)\((?<pattern>.+)\)$/s;
const RULES_FOR_EVERY_COMMAND = ["Bash", "Shell", "run_shell_command", "*"];
/** The program in a rule of Codex, such as `npm` in `pattern = ["npm", "test"]`. */
const CODEX_PROGRAM = /pattern\s*=\s*\[\s*["'](?<program>[^"']+)/;
const CODEX_ASKS = /decision\s*=\s*["']prompt/;
const GEMINI_RESTRICTS = /decision\s*=\s*["'](?:ask_user|deny)/;

/**
 * Returns the command patterns of the allow rules in Claude Code's user settings. A file inside the `project` gives
 * none, because whoever can commit there could have written it.
 */
export function claudeAllowRules(env: NodeJS.ProcessEnv, project: string): { file: string; patterns: string[] } {
  const file = configPath(env, "CLAUDE_CONFIG_DIR", ".claude", "settings.json");
  if (!existsSync(file) || isWithin(realpathSync(project), realpathSync(file))) return { file, patterns: [] };
  // Claude Code accepts a wildcard for the tool only in rules that restrict.
  const rules = rulesIn(file, "allow").filter((rule) => rule.startsWith("Bash"));
  return { file, patterns: [...new Set(rules.flatMap(commandPattern))] };
}

/**
 * Returns patterns for the commands that the program's settings say to ask about or to deny. A request does not tell
 * whether such a rule caused it. Where a rule cannot be read exactly, its pattern covers more.
 */
export function restrictedCommands(preset: PresetName, place: Place): string[] {
  try {
    return RESTRICTIONS[preset]?.(place) ?? [];
  } catch {
    // A file that cannot be read may have any rule.
    return [EVERY_COMMAND];
  }
}

const RESTRICTIONS: Partial<Record<PresetName, (place: Place) => string[]>> = {
  claude: (place) => restrictionsIn([...claudeSettingsFiles(place), ...claudeManagedFiles()]),
  qwen: ({ cwd, env }) => restrictionsIn([cwd, env["HOME"] ?? "/"].map((root) => join(root, ".qwen", "settings.json"))),
  codex: codexRestrictions,
  gemini: geminiRestrictions,
  opencode: openCodeRestrictions,
};

function rulesIn(file: string, decision: string): string[] {
  const rules = [at(readVendorSettings(file), "permissions", decision)].flat();
  return rules.filter((rule) => typeof rule === "string");
}

/** Returns nothing for a rule that is about another tool. */
function commandPattern(rule: string): string[] {
  if (RULES_FOR_EVERY_COMMAND.includes(rule)) return [EVERY_COMMAND];
  const pattern = BASH_RULE.exec(rule)?.groups?.["pattern"];
  return pattern === undefined ? [] : [pattern.replaceAll("\\(", "(").replaceAll("\\)", ")")];
}

const restrictionsIn = (files: readonly string[]): string[] =>
  files.flatMap((file) => [...rulesIn(file, "ask"), ...rulesIn(file, "deny")]).flatMap(commandPattern);

function filesIn(directory: string, extension: string): string[] {
  const names = existsSync(directory) ? readdirSync(directory) : [];
  return names.filter((name) => name.endsWith(extension)).map((name) => join(directory, name));
}

/** Codex enforces its own rules that forbid a command. Of a rule that asks, only the program is read. */
function codexRestrictions({ env }: Place): string[] {
  return filesIn(configPath(env, "CODEX_HOME", ".codex", "rules"), ".rules")
    .flatMap((file) => readAgentsTextFile(file).split("prefix_rule("))
    .filter((rule) => CODEX_ASKS.test(rule))
    .map((rule) => CODEX_PROGRAM.exec(rule)?.groups?.["program"] ?? EVERY_COMMAND);
}

/** Its policies can match by regular expressions, so any that restricts counts for every command. */
function geminiRestrictions({ env }: Place): string[] {
  const policies = filesIn(join(env["HOME"] ?? "/", ".gemini", "policies"), ".toml");
  return policies.some((file) => GEMINI_RESTRICTS.test(readAgentsTextFile(file))) ? [EVERY_COMMAND] : [];
}

/** Its setting is one decision, as in `"bash": "ask"`, or one for each pattern, as in `"bash": {"git *": "ask"}`. */
function openCodeRestrictions({ env }: Place): string[] {
  return openCodeSettings(env).flatMap((settings) => {
    const all = at(settings, "permission");
    const forShell = isObject(all) ? (all["bash"] ?? all["*"]) : all;
    const decisions = isObject(forShell) ? forShell : { [EVERY_COMMAND]: forShell ?? "allow" };
    return Object.keys(decisions).filter((pattern) => decisions[pattern] !== "allow");
  });
}
