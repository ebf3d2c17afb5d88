/**
 * Gemini CLI, and Qwen Code, which is derived from it.
 *
 * Both load a repository's settings, and Gemini loads no MCP tools otherwise. So for an agent that must ask, rules of a
 * higher rank override the repository's, its MCP servers are left out, and settings that run programs are refused.
 */
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type Persona, hasThreads } from "../../files/persona.ts";
import { rulesRestricting } from "../../files/permission-rules.ts";
import { isObject } from "../../../core/contract/json.ts";
import { hasHidden, readLimitsIn } from "../../sandbox/read-limits.ts";
import { configuredPolicies, hasSystemPolicy, sharedState, threadPolicy } from "./gemini-threads.ts";
import { stopReportingEnvironment } from "./model-stops.ts";
import {
  at,
  type AgentSetup,
  type Preset,
  type PresetContext,
  askedTools,
  assertNothingShared,
  cannotEnforce,
  mustAsk,
  projectDirectories,
  readVendorSettings,
  usesBaseInstructions,
} from "./preset.ts";

/** The name of our MCP server in Gemini CLI, if a repository has a server named `cotal`. */
export const OTHER_SERVER_NAME = "cotal-runner";

const GEMINI_API = "https://generativelanguage.googleapis.com";
const RUNS_PROGRAMS = ["hooks", "tools.discoveryCommand", "tools.callCommand", "mcp.serverCommand"];
/** Each program's tools that must ask, and further ones for the kinds of call that the persona's rules restrict. */
const GEMINI_ASKED = {
  always: ["run_shell_command", "write_file", "replace", "web_fetch", "mcp_*"],
  read: ["read_file", "read_many_files"],
  search: ["grep_search", "glob", "list_directory"],
  fetch: ["google_web_search"],
};
const QWEN_ASKED = {
  always: ["Bash", "Edit", "Write", "WebFetch"],
  read: ["read_file"],
  search: ["grep_search", "glob", "list_directory"],
  fetch: ["web_search"],
};

const askingPolicy = (persona: Persona): string => `[[rule]]
toolName = ${JSON.stringify(askedTools(persona, GEMINI_ASKED))}
decision = "ask_user"
priority = 999
`;
/** Without a pattern, Gemini CLI runs commands that it deems safe, such as `grep -R`, whatever the rule says. */
const GEMINI_COMMAND_POLICY = `[[rule]]
toolName = "run_shell_command"
argsPattern = "."
decision = "ask_user"
priority = 999
`;
/** Its file tools stay in the working directory, so they need to ask only if that contains a hidden path. */
const GEMINI_FILE_POLICY = `[[rule]]
toolName = ["read_file", "read_many_files", "grep_search", "glob", "list_directory"]
decision = "ask_user"
priority = 999
`;
/** `Read` also stands for its tools that search and list. */
const QWEN_READING_TOOLS = ["Read", "zoom_image"];

const QWEN_FILES = ["QWEN.md", "AGENTS.md"];
/** Turns off what Qwen Code shares between its sessions. A variable overrides its setting. */
const QWEN_THREADS = {
  settings: {
    memory: {
      enableManagedAutoMemory: false,
      enableManagedAutoDream: false,
      enableAutoSkill: false,
      enableTeamMemory: false,
    },
    agents: { crossSessionMessaging: false },
    // Scheduled prompts and a team's tasks are stored where every session finds them.
    experimental: { cron: false, agentTeam: false },
  },
  env: {
    QWEN_CODE_MEMORY_TEAM: "0",
    QWEN_CODE_ENABLE_AGENT_TEAM: "0",
    // It searches this directory without asking. The default is the one that also has its transcripts.
    QWEN_CODE_MEMORY_BASE_DIR: "/dev/null",
  },
};

const modelFlag = ({ model }: Persona): string[] => (model === undefined ? [] : [`--model=${model}`]);

export const gemini: Preset = {
  driver: "acp",
  isModel: true,
  toolsHint: "run gemini in the agent's directory and trust the folder, or set GEMINI_CLI_TRUST_WORKSPACE=true",
  passes: ["model"],
  asks: { mode: "default", aboutReading: true },
  hidesEarlyStops: true,
  // No setting keeps it from reading GEMINI.md.
  ownInstructions: (setup) => {
    const names = geminiFiles(setup);
    return { namesIn: () => names, importsWithin: "/" };
  },
  configure: (context) => {
    const { persona, env } = context;
    const theirs = mustAsk(persona) ? projectServers(context, ".gemini") : [];
    // Gemini starts a repository's server if its name is allowed, even one that ours then replaces.
    const ours = theirs.includes("cotal") ? OTHER_SERVER_NAME : "cotal";
    if (theirs.includes(ours)) throw cannotEnforce(persona, `.gemini/settings.json has an MCP server named ${ours}`);
    return {
      args: [
        "--acp",
        ...modelFlag(persona),
        ...policyFlag(context),
        ...withoutServers(context, ".gemini", theirs, ours),
      ],
      env: {
        COTAL_MCP_NAME: ours,
        ...stopReportingEnvironment(context),
        GEMINI_CLI_NO_RELAUNCH: "true",
        // With only a key and no sign-in method in its settings, Gemini reopens a conversation only if this is set.
        ...("GEMINI_API_KEY" in env ? { GOOGLE_GEMINI_BASE_URL: env["GOOGLE_GEMINI_BASE_URL"] ?? GEMINI_API } : {}),
      },
    };
  },
  unenforced: ({ persona }) =>
    mustAsk(persona) && hasSystemPolicy()
      ? {
          problem: "Gemini CLI ignores the policy that makes it ask, because this machine has policies of its own",
          next: "use another agent, or set permissions: allow, without rules that deny or ask",
        }
      : undefined,
  // Another Gemini CLI can write the memory file while the agent runs, and each new conversation would load it.
  sessionMeta: (setup) => {
    assertNothingShared(setup.persona, sharedState(setup));
    return {};
  },
};

const geminiFiles = (setup: AgentSetup): string[] => ["GEMINI.md", ...(configuredFiles(setup, ".gemini") ?? [])];

function policyFlag(context: PresetContext): string[] {
  const { persona, env, write } = context;
  const limits = readLimitsIn(env);
  // Of two rules with the same priority, the first applies.
  const rules = [
    ...(hasThreads(persona) ? [threadPolicy(geminiFiles(context))] : []),
    ...(limits === undefined && rulesRestricting(persona, "execute").length === 0 ? [] : [GEMINI_COMMAND_POLICY]),
    ...(limits !== undefined && hasHidden(limits, limits.project) ? [GEMINI_FILE_POLICY] : []),
    ...(mustAsk(persona) ? [askingPolicy(persona)] : []),
  ];
  if (rules.length === 0) return [];
  const paths = [write("policy.toml", rules.join("\n")), ...(mustAsk(persona) ? [] : configuredPolicies(context))];
  return [`--admin-policy=${paths.join(",")}`];
}

export const qwen: Preset = {
  driver: "acp",
  isModel: true,
  passes: ["model"],
  asks: { mode: "default", aboutReading: true },
  hidesEarlyStops: true,
  ownInstructions: (setup) => {
    const names = usesBaseInstructions(setup.persona) ? [] : (qwenFilesInstead(setup) ?? usualQwenFiles(setup));
    return { namesIn: () => names, importsWithin: "/" };
  },
  configure: (context) => {
    const { persona, env, write } = context;
    const isAsking = mustAsk(persona);
    const threads = hasThreads(persona) ? QWEN_THREADS : undefined;
    const fileName = qwenFilesInstead(context);
    const system = (): string => {
      const own = readVendorSettings(env["QWEN_CODE_SYSTEM_SETTINGS_PATH"] ?? "/etc/qwen-code/settings.json");
      const reading = readLimitsIn(env) === undefined ? [] : QWEN_READING_TOOLS;
      const ask = [at(own, "permissions", "ask") ?? [], askedTools(persona, QWEN_ASKED), reading].flat();
      const permissions = { ...(at(own, "permissions") as object), ask };
      const files = fileName && { context: { ...(at(own, "context") as object), fileName } };
      const apart = Object.entries(threads?.settings ?? {}).map(
        ([name, values]) => [name, { ...(at(own, name) as object), ...values }] as const,
      );
      // Each suggestion sends the whole conversation to the model again, and nobody would see it.
      const ui = { ...(at(own, "ui") as object), enableFollowupSuggestions: false };
      const settings = { ...own, ui, ...(isAsking && { permissions }), ...files, ...Object.fromEntries(apart) };
      return write("system.json", JSON.stringify(settings));
    };
    return {
      args: [
        "--acp",
        "--approval-mode=default",
        ...modelFlag(persona),
        ...(isAsking ? withoutServers(context, ".qwen", projectServers(context, ".qwen"), "cotal") : []),
      ],
      env: {
        ...stopReportingEnvironment(context),
        QWEN_CODE_NO_RELAUNCH: "true",
        // Otherwise the first turn starts before our tools have loaded, and they are hidden behind a search tool.
        QWEN_CODE_LEGACY_MCP_BLOCKING: "1",
        QWEN_CODE_SYSTEM_DEFAULTS_PATH:
          env["QWEN_CODE_SYSTEM_DEFAULTS_PATH"] ?? write("defaults.json", '{"tools":{"toolSearch":{"enabled":false}}}'),
        ...threads?.env,
        QWEN_CODE_SYSTEM_SETTINGS_PATH: system(),
      },
    };
  },
};

/** Returns the setting `context.fileName` of the repository, or else of the user. */
function configuredFiles({ cwd, env }: AgentSetup, directory: string): string[] | undefined {
  const names = [cwd, env["HOME"] ?? "/"]
    .map((root) => at(readVendorSettings(join(root, directory, "settings.json")), "context", "fileName"))
    .find((value) => value !== undefined);
  return names === undefined ? undefined : [names].flat().filter((name) => typeof name === "string");
}

const usualQwenFiles = (setup: AgentSetup): string[] => configuredFiles(setup, ".qwen") ?? QWEN_FILES;

/** Returns the instruction files that Qwen Code must read instead of its usual ones, if any. */
function qwenFilesInstead(setup: AgentSetup): string[] | undefined {
  // It ignores an empty list, so it gets a name that no file has.
  if (usesBaseInstructions(setup.persona)) return [`${randomUUID()}.md`];
  const directories = projectDirectories(setup.cwd);
  const present = usualQwenFiles(setup).filter((name) => directories.some((path) => existsSync(join(path, name))));
  // It would read a rule twice if one file copies or imports another.
  return present.length > 1 ? present.slice(0, 1) : undefined;
}

/** Returns the names of the repository's MCP servers. Throws if its settings run any other program. */
function projectServers({ persona, cwd, env }: AgentSetup, directory: string): string[] {
  const [file = "", userFile = ""] = [cwd, env["HOME"] ?? "/"].map((root) => join(root, directory, "settings.json"));
  if (file === userFile) return [];
  const settings = readVendorSettings(file);
  if (settings === undefined) throw cannotEnforce(persona, `${file} is not valid JSON`);
  const setting = RUNS_PROGRAMS.find((name) => keysOf(Object(at(settings, ...name.split(".")))).length > 0);
  if (setting !== undefined) throw cannotEnforce(persona, `${setting} in ${file} would run programs without asking`);
  return keysOf(settings["mcpServers"]);
}

/** Returns the options that leave out `theirs`, and keep `ours` and the user's own servers. */
function withoutServers(
  { persona, env }: AgentSetup,
  directory: string,
  theirs: readonly string[],
  ours: string,
): string[] {
  if (theirs.length === 0) return [];
  const userFile = join(env["HOME"] ?? "/", directory, "settings.json");
  const own = [readVendorSettings(userFile)?.["mcpServers"], persona.mcpServers]
    .flatMap(keysOf)
    .filter((name) => !theirs.includes(name));
  return [`--allowed-mcp-server-names=${[ours, ...own].join(",")}`];
}

const keysOf = (value: unknown): string[] => (isObject(value) ? Object.keys(value) : []);
