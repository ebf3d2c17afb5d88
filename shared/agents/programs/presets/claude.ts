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
  mustAsk,
  projectDirectories,
  readVendorSettings,
  usesBaseInstructions,
} from "./preset.ts";
import { configPath } from "../environment.ts";
import { THREAD_SETTINGS, THREAD_VARIABLES, globOf, threadDenyRules, threadWarnings } from "./claude-threads.ts";

const OWN_TOOLS = "mcp__cotal";

export const claude: Preset = {
  driver: "acp",
  isModel: true,
  passes: ["model", "tools"],
  asks: { mode: "default", whenAllowed: { auto: "default" } },
  configure: ({ persona }) => ({
    env: {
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
      emitRawSDKMessages: [{ type: "result" }, { type: "rate_limit_event" }],
      options: {
        allowedTools: [OWN_TOOLS],
        // Each suggestion costs a request to the model, and nobody would see it.
        promptSuggestions: false,
        ...toolOptions(setup.persona),
        ...(mustAsk(setup.persona) ? askingOptions(setup) : { settings: commonSettings(setup) }),
      },
    },
  }),
  warnings: (setup) => [...toolWarnings(setup.persona), ...threadWarnings(setup)],
};

function toolWarnings({ tools = [] }: Persona): string[] {
  const partial = tools.filter((tool) => tool.includes("(") || isForeignMcpTool(tool));
  if (partial.length === 0) return [];
  return [`the persona's tools can limit only whole built-in tools, so it can use more than ${partial.join(", ")}`];
}

const isForeignMcpTool = (tool: string): boolean => tool.startsWith("mcp__") && !tool.startsWith(OWN_TOOLS);

function toolOptions({ tools, disallowedTools }: Persona): object {
  if (tools === undefined) return { disallowedTools };
  const builtIn = tools.filter((tool) => !tool.startsWith("mcp__")).map((tool) => tool.replace(/\s*\(.*/s, ""));
  return { disallowedTools, tools: [...new Set(builtIn)], strictMcpConfig: !tools.some(isForeignMcpTool) };
}

/** Keeps it from reading the files that Cotal gives it, or any in the repository if those come from the base commit. */
function instructionSettings({ persona, cwd, project }: AgentSetup): object {
  const root = projectDirectories(cwd).at(-1) ?? cwd;
  const excluded = usesBaseInstructions(persona) ? [`${globOf(root)}/**`] : (project?.files ?? []).map(globOf);
  return excluded.length === 0 ? {} : { claudeMdExcludes: excluded };
}

/** The settings that it gets whether or not it must ask. */
const commonSettings = (setup: AgentSetup): object => ({
  ...instructionSettings(setup),
  ...(hasThreads(setup.persona) && THREAD_SETTINGS),
});

/** The user's settings, followed by the repository's. */
export function claudeSettingsFiles({ cwd, env }: Pick<AgentSetup, "cwd" | "env">): string[] {
  return [
    configPath(env, "CLAUDE_CONFIG_DIR", ".claude", "settings.json"),
    ...projectDirectories(cwd).flatMap((path) =>
      ["settings.json", "settings.local.json"].map((file) => join(path, ".claude", file)),
    ),
  ];
}

function askingOptions(setup: AgentSetup): object {
  const directories = projectDirectories(setup.cwd);
  const settings = claudeSettingsFiles(setup).map(readVendorSettings);
  const rules = (kind: string): unknown[] => settings.flatMap((file) => at(file, "permissions", kind) ?? []);
  const permissions = { deny: [...rules("deny"), ...threadDenyRules(setup)], ask: rules("ask") };
  return {
    settingSources: ["user"],
    additionalDirectories: directories,
    env: { CLAUDE_CODE_ADDITIONAL_DIRECTORIES_CLAUDE_MD: "1" },
    allowDangerouslySkipPermissions: false,
    settings: {
      ...commonSettings(setup),
      permissions,
      disableAutoMode: "disable",
      sandbox: { autoAllowBashIfSandboxed: false },
    },
    // Makes it ignore the allow rules in the user's own settings and in skills.
    managedSettings: { allowManagedPermissionRulesOnly: true, permissions },
  };
}
