/**
 * Claude Code, through its ACP adapter.
 *
 * A repository's settings can approve tools, and can run programs through hooks, MCP servers and the environment. So an
 * agent that must ask does not load them. It still gets the repository's instructions and the rules that restrict it.
 */
import { join } from "node:path";
import { type Persona, hasThreads } from "../../files/persona.ts";
import {
  at,
  type AgentSetup,
  NO_OWN_INSTRUCTIONS,
  type Preset,
  type Unenforced,
  assertNothingShared,
  mustAsk,
  projectDirectories,
  readVendorSettings,
  usesBaseInstructions,
} from "./preset.ts";
import { unlessFailing } from "../../../core/files.ts";
import { nodeProgram } from "../../../core/node-program.ts";
import { readLimitsIn } from "../../sandbox/read-limits.ts";
import { rulesRestricting } from "../../files/permission-rules.ts";
import { withoutTool } from "../../files/rules/commands.ts";
import { configPath } from "../environment.ts";
import { runnerProgram } from "../manager-programs.ts";
import {
  THREAD_SETTINGS,
  THREAD_VARIABLES,
  claudeManagedFiles,
  globOf,
  threadDenyRules,
  sharedState,
} from "./claude-threads.ts";

const OWN_TOOLS = "mcp__cotal";
const READING_TOOLS = ["Bash", "Monitor", "Read", "Grep", "Glob"];
/** Only the exit code 2 keeps a tool from running, so a hook that cannot start must give that code. */
const READ_HOOK = {
  matcher: READING_TOOLS.join("|"),
  hooks: [{ type: "command", command: '"$COTAL_HOOK_NODE" "$COTAL_HOOK" || exit 2' }],
};

export const claude: Preset = {
  driver: "acp",
  isModel: true,
  passes: ["model", "tools"],
  asks: { mode: "default", whenAllowed: { auto: "default" } },
  configure: ({ persona, build }) => ({
    env: {
      COTAL_HOOK_NODE: nodeProgram(),
      COTAL_HOOK: runnerProgram("presets/claude-hook/main", build),
      ...(persona.model !== undefined && { ANTHROPIC_MODEL: persona.model }),
      ...(hasThreads(persona) && THREAD_VARIABLES),
    },
  }),
  // Whether it also reads AGENTS.md depends on its version and settings, so Cotal gives it that file.
  ownInstructions: ({ persona, cwd }) =>
    usesBaseInstructions(persona)
      ? NO_OWN_INSTRUCTIONS
      : { namesIn: () => ["CLAUDE.md", ".claude/CLAUDE.md"], importsWithin: cwd },
  sessionMeta: (setup) => ({
    claudeCode: {
      // For the runner's `claude-usage.ts` and `reset-time.ts`.
      emitRawSDKMessages: [{ type: "result" }, { type: "rate_limit_event" }, { type: "stream_event" }],
      options: {
        allowedTools: [OWN_TOOLS],
        // Each suggestion costs a request to the model, and nobody would see it.
        promptSuggestions: false,
        ...toolOptions(setup.persona),
        ...(mustAsk(setup.persona) ? askingOptions(setup) : { settings: commonSettings(setup) }),
      },
    },
  }),
  unenforced: ({ persona }) => unenforcedTools(persona),
};

function unenforcedTools({ tools = [] }: Persona): Unenforced | undefined {
  const partial = tools.filter((tool) => tool.includes("(") || isForeignMcpTool(tool));
  if (partial.length === 0) return undefined;
  return {
    problem: `its tools can list only whole built-in tools, so it could use more than ${partial.join(", ")}`,
    next: "list the whole tool, and limit it with permissionRules; for an MCP tool, use mcpServers",
  };
}

const isForeignMcpTool = (tool: string): boolean => tool.startsWith("mcp__") && !tool.startsWith(OWN_TOOLS);

function toolOptions({ tools, disallowedTools }: Persona): object {
  if (tools === undefined) return { disallowedTools };
  return { disallowedTools, tools: tools.filter((tool) => !tool.startsWith("mcp__")), strictMcpConfig: true };
}

/** Keeps it from reading the files that Cotal gives it, or any in the repository if those come from the base commit. */
function instructionSettings({ persona, cwd, project }: AgentSetup): object {
  const root = projectDirectories(cwd).at(-1) ?? cwd;
  const excluded = usesBaseInstructions(persona) ? [`${globOf(root)}/**`] : (project?.files ?? []).map(globOf);
  return excluded.length === 0 ? {} : { claudeMdExcludes: excluded };
}

/** The settings that it gets whether or not it must ask. */
function commonSettings(setup: AgentSetup): object {
  assertNothingShared(setup.persona, sharedState(setup));
  return { ...instructionSettings(setup), ...(hasThreads(setup.persona) && THREAD_SETTINGS) };
}

/** The user's settings, followed by the repository's. */
export function claudeSettingsFiles({ cwd, env }: Pick<AgentSetup, "cwd" | "env">): string[] {
  return [
    configPath(env, "CLAUDE_CONFIG_DIR", ".claude", "settings.json"),
    ...projectDirectories(cwd).flatMap((path) =>
      ["settings.json", "settings.local.json"].map((file) => join(path, ".claude", file)),
    ),
  ];
}

/** The user's settings can turn Cotal's hook off, and so can the administrator's. */
function runsHooks(ofUser: unknown): boolean {
  const all = [ofUser, ...(unlessFailing(() => claudeManagedFiles().map(readVendorSettings)) ?? [])];
  return !all.some(
    (settings) => at(settings, "disableAllHooks") === true || at(settings, "allowManagedHooksOnly") === true,
  );
}

/** Makes it ask about what the persona's rules could match, also if it would otherwise take that for harmless. */
function askedTools(persona: Persona): string[] {
  const commands = rulesRestricting(persona, "execute").map(({ command = "" }) => {
    const words = withoutTool(command).match(/(?<![\w-])\w+/g) ?? [];
    return words.length === 0 ? "Bash" : `Bash(*${words.join("*")}*)`;
  });
  return [
    ...commands,
    ...(rulesRestricting(persona, "read").length > 0 ? ["Read"] : []),
    ...(rulesRestricting(persona, "search").length > 0 ? ["Grep", "Glob"] : []),
    ...(rulesRestricting(persona, "fetch").length > 0 ? ["WebFetch", "WebSearch"] : []),
  ];
}

function askingOptions(setup: AgentSetup): object {
  const directories = projectDirectories(setup.cwd);
  const settings = claudeSettingsFiles(setup).map(readVendorSettings);
  const rules = (kind: string): unknown[] => settings.flatMap((file) => at(file, "permissions", kind) ?? []);
  const isLimited = readLimitsIn(setup.env) !== undefined;
  const permissions = {
    deny: [...rules("deny"), ...threadDenyRules(setup)],
    ask: [
      ...rules("ask"),
      ...askedTools(setup.persona),
      ...(isLimited && !runsHooks(settings[0]) ? READING_TOOLS : []),
    ],
  };
  return {
    settingSources: ["user"],
    additionalDirectories: directories,
    env: { CLAUDE_CODE_ADDITIONAL_DIRECTORIES_CLAUDE_MD: "1" },
    allowDangerouslySkipPermissions: false,
    settings: {
      ...commonSettings(setup),
      ...(isLimited && { hooks: { PreToolUse: [READ_HOOK] } }),
      permissions,
      disableAutoMode: "disable",
      sandbox: { autoAllowBashIfSandboxed: false },
    },
    // Makes it ignore the allow rules in the user's own settings and in skills.
    managedSettings: { allowManagedPermissionRulesOnly: true, permissions },
  };
}
