/**
 * Keeps the sessions of Gemini CLI apart, for an agent that has a conversation for each thread.
 *
 * No setting turns off its memory. Its prompt tells the model to write facts to files that every later session loads, and
 * names a directory with all transcripts, which it reads without asking. So a policy denies those calls by their paths.
 */
import { existsSync, readdirSync, realpathSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { hasThreads } from "../../files/persona.ts";
import { readSettings } from "../environment.ts";
import { type AgentSetup, type Environment, at, readVendorSettings } from "./preset.ts";

const SYSTEM_DIRECTORY = process.platform === "darwin" ? "/Library/Application Support/GeminiCli" : "/etc/gemini-cli";
/** Any part of one argument. Gemini matches a pattern against JSON in which a NUL ends each argument. */
const ANY = String.raw`[^\x00]*`;
/** Gemini decodes these in a path after it has applied the policy. This matches the codes of `.`, `/` and the letters. */
const PERCENT_ESCAPE = "%2[eEfF]|%[4-7][0-9a-fA-F]";

/** Matches the text in either case, as some file systems do. Gemini drops a rule whose pattern is not valid in RE2. */
const literal = (text: string): string =>
  text
    .replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")
    .replace(/[a-z]/gi, (each) => `[${each.toLowerCase()}${each.toUpperCase()}]`);
const inOrder = (...parts: string[]): string => parts.map(literal).join(ANY);

function denyRule(tools: readonly string[], argument: string, paths: readonly string[], message: string): string {
  const pattern = `\\x00"${argument}":"${ANY}(${[...paths, PERCENT_ESCAPE].join("|")})`;
  return `[[rule]]
toolName = ${JSON.stringify(tools)}
argsPattern = ${JSON.stringify(pattern)}
decision = "deny"
priority = 999
denyMessage = "${message}"
`;
}

/** `instructionFiles` are the names of the files that it loads into each session, such as `GEMINI.md`. */
export function threadPolicy(instructionFiles: readonly string[]): string {
  const [memory, chats] = [inOrder(".gemini", "/tmp/", "/memory"), inOrder(".gemini", "/tmp/", "/chats")];
  const loaded = instructionFiles.map((name) => `${literal(basename(name))}[/.]*"`);
  const noMemory = "This agent has no memory files, because other people's conversations would load them.";
  const notYours = "This path may hold other people's conversations.";
  return [
    denyRule(["write_file", "replace"], "file_path", [memory, ...loaded], noMemory),
    denyRule(["read_file"], "file_path", [memory, chats], notYours),
    denyRule(["grep_search", "glob", "list_directory"], "dir_path", [inOrder(".gemini", "/tmp")], notYours),
  ].join("\n");
}

const userFile = (env: Environment, ...path: string[]): string =>
  join(env["GEMINI_CLI_HOME"] ?? env["HOME"] ?? "/", ".gemini", ...path);

/** Returns a setting from the file with the highest rank that has it. */
function setting({ cwd, env }: AgentSetup, system: string, ...path: string[]): unknown {
  const files = [
    env["GEMINI_CLI_SYSTEM_SETTINGS_PATH"] ?? join(system, "settings.json"),
    join(cwd, ".gemini", "settings.json"),
    userFile(env, "settings.json"),
    env["GEMINI_CLI_SYSTEM_DEFAULTS_PATH"] ?? join(system, "system-defaults.json"),
  ];
  return files.map((file) => at(readVendorSettings(file), ...path)).find((value) => value !== undefined);
}

/** Returns the policies of the setting `adminPolicyPaths`, which the option `--admin-policy` replaces. */
export const configuredPolicies = (setup: AgentSetup): string[] =>
  [setting(setup, SYSTEM_DIRECTORY, "adminPolicyPaths")].flat().filter((path) => typeof path === "string");

/** Returns the project's memory file, if an earlier session has written one. */
function storedMemory({ cwd, env }: AgentSetup): string | undefined {
  const project = at(readSettings(userFile(env, "projects.json")), "projects", realpathSync(cwd));
  if (typeof project !== "string") return undefined;
  return ["MEMORY.md", "GEMINI.md"]
    .map((name) => userFile(env, "tmp", project, "memory", name))
    .find((file) => (statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 0);
}

export function hasSystemPolicy(system = SYSTEM_DIRECTORY): boolean {
  const policies = join(system, "policies");
  return existsSync(policies) && readdirSync(policies).some((name) => name.endsWith(".toml"));
}

/** Names what the policy cannot prevent. `system` is the directory of the administrator's settings. */
export function sharedState(setup: AgentSetup, system = SYSTEM_DIRECTORY): string[] {
  if (!hasThreads(setup.persona)) return [];
  const policies = join(system, "policies");
  const memory = storedMemory(setup);
  return [
    hasSystemPolicy(system) ? `Gemini CLI ignores Cotal's policy while ${policies} has one` : undefined,
    memory && `each of them loads ${memory} (move that file)`,
    setting(setup, system, "experimental", "autoMemory") === true
      ? "Gemini CLI proposes memories from all of them (turn off its setting experimental.autoMemory)"
      : undefined,
  ].filter((reason) => reason !== undefined);
}
